package diagnose

import (
	"cmp"
	"fmt"
	"strings"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// The HA states of a pair do not show whether both servers have the same subnets and leases. This file compares the subnets and leases.

// settlingMS is how many milliseconds the agents need to read the leases that two servers have synced. The time begins when the pair returns to the normal
// state.
const settlingMS = 5000

func pairDiffers(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		var settings, subnets, leases []string
		f := &Finding{Subject: s.GetName(), Title: "The servers of the pair " + s.GetName() + " differ"}
		for _, r := range listRelationships(s) {
			if r.mode == dhcpdFailover {
				f.Effect = effectUnsharedLeases
			}
			for i, own := range r.servers() {
				partner := r.servers()[1-i]
				if own.syncsNoLeases {
					settings = append(settings, own.name+` has "sync-leases": false`)
				}
				// Skip a hub, which is a server with several partners. Each partner needs only a part of the hub's subnets and leases.
				if own.isHub || !partner.reports || r.findState(inMaintenance) != nil {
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

const effectUnsharedLeases = "A server may give addresses in use to other customers, at the latest when its partner fails."

const cureUnsharedLeases = "Make the server that lacks leases fetch them from its partner: see Servers that differ in docs/monitoring.md."

// findUnsharedLeases returns the leases that the server "own" has and the server "partner" lacks, or nil. It returns them only if the partner's agent has
// read its server at least settlingMS after the pair returned to the normal state.
func (r *relationship) findUnsharedLeases(o *adminv1.Overview, s *adminv1.Source, own, partner *server) *adminv1.UnsharedLeases {
	normalFor := min(own.normalFor, partner.normalFor)
	for _, u := range o.GetRelays().GetCounts().GetUnshared() {
		// An agent that only receives Kea's pushes does not see all leases of its server, because Kea pushes only the leases that it has granted itself.
		seesAllLeases := cmp.Or(u.GetPolled(), partner.agent.GetReadsChanges(), r.mode == dhcpdFailover)
		isSettled := normalFor > 0 && u.GetCompleteMs() >= o.GetStatus().GetClockMs()-normalFor.Milliseconds()+settlingMS
		if u.GetSource() == s.GetName() && u.GetAgent() == own.name && seesAllLeases && isSettled {
			return u
		}
	}
	return nil
}
