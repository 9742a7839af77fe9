package diagnose

import (
	"cmp"
	"fmt"
	"strings"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// The states of a pair say nothing about what its servers have. This file compares that.

// settlingMS is how long the agents need to read the leases of a sync, after their pair has become normal.
const settlingMS = 5000

func pairDiffers(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		var settings, subnets, leases []string
		f := &Finding{Subject: s.GetName(), Title: "The servers of the pair " + s.GetName() + " differ"}
		for _, r := range listRelationships(s) {
			for i, own := range r.servers() {
				partner := r.servers()[1-i]
				if own.syncsNoLeases {
					settings = append(settings, own.name+` has "sync-leases": false`)
				}
				if own.isHub || !partner.reports || r.findState(inMaintenance) != nil { // a branch needs only its part of a hub
					continue
				}
				for _, u := range own.agent.GetUnshared() {
					if u.GetPartner() == partner.name {
						subnets = append(subnets, fmt.Sprintf("%s lacks what %s has: %s", partner.name, own.name, formatNames(u.GetNames(), int(u.GetCount()))))
					}
				}
				if u := r.findUnsharedLeases(o, s, own, partner); u != nil {
					f.Customers += u.GetLeases()
					leases = append(leases, fmt.Sprintf("%s lacks %s of %s, on %s", partner.name, formatLeases(u.GetLeases()), own.name, formatNames(u.GetLinks(), len(u.GetLinks()))))
				}
			}
		}
		if len(settings) > 0 {
			f.Cure = `Take "sync-leases": false out of the HA hook: only servers that share a database may have it. `
		}
		if len(subnets) > 0 {
			f.Cure += "Give both servers the same subnets, subnet ids and pools. "
		}
		if len(leases) > 0 {
			f.Cure += cureUnsharedLeases
		}
		if f.Cure, f.Evidence = strings.TrimSpace(f.Cure), strings.Join(append(append(settings, subnets...), leases...), "; "); f.Evidence != "" {
			out = append(out, f)
		}
	}
	return out
}

const cureUnsharedLeases = "Make the server that lacks leases fetch them from its partner: see Servers that differ in docs/monitoring.md."

// findUnsharedLeases returns the leases that a partner lacks, although its agent has looked since the pair became normal; or nil.
func (r *relationship) findUnsharedLeases(o *adminv1.Overview, s *adminv1.Source, own, partner *server) *adminv1.UnsharedLeases {
	normalFor := min(own.normalFor, partner.normalFor)
	for _, u := range o.GetRelays().GetCounts().GetUnshared() {
		seesAllLeases := cmp.Or(u.GetPolled(), partner.agent.GetReadsChanges(), r.mode == dhcpdFailover) // Kea pushes only its own grants
		isSettled := normalFor > 0 && u.GetCompleteMs() >= o.GetStatus().GetClockMs()-normalFor.Milliseconds()+settlingMS
		if u.GetSource() == s.GetName() && u.GetAgent() == own.name && seesAllLeases && isSettled {
			return u
		}
	}
	return nil
}
