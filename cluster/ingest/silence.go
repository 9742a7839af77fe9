package ingest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/shell"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Values of MetricTroubled's label "reason": problems of a source that need an operator's attention. Only the cluster can detect them; a
// single agent cannot.
const (
	LostLeases = "lost-leases" // a DHCP server's resync lacks leases that the server had before
	SharedName = "shared-name" // two DHCP servers that do not share their leases use the same source name
	PairCut    = "pair-cut"    // both DHCP servers of a pair are in the state partner-down, so each assigns leases without the other
	SameAgent  = "same-agent"  // two agents of a source use the same instance name
	SlowLooks  = "slow-looks"  // the agent of a DHCPv4 server proves too late for queries over UDP that there is no lease
)

// trouble is why the leases of a source need an operator's attention: the reason, and a text for the operator.
type trouble struct{ reason, text string }

// comparer returns which leases were missing from the resyncs of a source's agents. *fsm.FSM implements it.
type comparer interface {
	Comparisons(source string) []store.Comparison
}

// partnerDown is Kea's name for the state in which a server of a pair serves alone.
const partnerDown = "partner-down"

// away reports whether a report says that the feeder cannot read its server. Feeders other than Leasehold's agent may omit the field Away. In that case,
// away returns true if the field Trouble has any text.
func away(r *ingestv1.Report) bool { return r.GetAway() || r.Away == nil && r.GetTrouble() != "" }

// unpaired reports whether an agent's server is known to be in no pair. A server that is away reports no state, but stays in its pair.
func unpaired(r *ingestv1.Report) bool { return r.GetPairState() == "" && !away(r) }

// mayShareDatabase reports whether the servers of two sessions use one database, or whether a first look is still to show that. Either may be nil.
func mayShareDatabase(a, b *localSession) bool {
	if a == nil || b == nil || !a.looks.takes || !b.looks.takes {
		return false
	}
	x, y := a.looks.proven(), b.looks.proven()
	if x.Complete == 0 || y.Complete == 0 {
		return x.Complete == y.Complete || x.Database != y.Database // neither has looked, or the one that has uses a database
	}
	return x.Database == y.Database && x.Database != 0
}

// troubles returns why the leases of an agent need an operator's attention. agents has the newest reports of all agents of its source.
func troubles(source, instance string, agents []Report, comparisons []store.Comparison, now time.Time) (out []trouble) {
	connected := func(instance string) *ingestv1.Report {
		if i := slices.IndexFunc(agents, func(a Report) bool { return a.Connected && a.Report.GetInstance() == instance }); i >= 0 {
			return agents[i].Report
		}
		return nil
	}
	mine := connected(instance)
	if mine == nil {
		return nil
	}
	if mine.GetPairState() == partnerDown && slices.ContainsFunc(agents, func(a Report) bool {
		return a.Connected && a.Report.GetInstance() != instance && a.Report.GetPairState() == partnerDown
	}) {
		out = append(out, trouble{PairCut, "both servers of this pair serve alone (partner-down): repair the connection between them, or they may give one address to two clients"})
	}
	for _, c := range comparisons {
		if c.Agent != instance {
			continue
		}
		if c.Missing > 0 && (c.Until == 0 || now.UnixMilli() < int64(c.Until)) {
			until := "some never expire"
			if c.Until != 0 {
				until = "the last at " + time.UnixMilli(int64(c.Until)).UTC().Format(time.RFC3339)
			}
			out = append(out, trouble{LostLeases, fmt.Sprintf("this server no longer lists %s, and may have lost its data: the cluster keeps missing leases until they expire (%s). "+
				"%s. Only if no client uses them, end them at once with: %s", binding.FormatCount(c.Missing, "lease", "leases"), until, refill, shell.Command("leasehold sources forget %s --missing", source))})
		}
		for _, other := range c.Others {
			if theirs := connected(other.Agent); theirs != nil && (unpaired(mine) || unpaired(theirs)) {
				out = append(out, trouble{SharedName, fmt.Sprintf("%s also feeds source %s, with %s that this server does not have: if the two servers are not a pair, "+
					"and do not share a database, give each its own source name", other.Agent, source, binding.FormatCount(other.Bindings, "lease", "leases"))})
			}
		}
	}
	return out
}

// troubles returns the troubles of a feeder's agent that the cluster sees, in addition to those that the agent reports. The
// lock is held.
func (r *reports) troubles(key reporter) []trouble {
	comparisons := r.comparer.Comparisons(key.source)
	quiet := !slices.ContainsFunc(comparisons, func(c store.Comparison) bool { return c.Missing > 0 || len(c.Others) > 0 })
	if k := r.newest[key]; quiet && k.Report.Report.GetPairState() != partnerDown {
		return nil
	}
	var agents []Report
	paired := true // ISC dhcpd reports no state of its pair
	for k, x := range r.newest {
		if k.source == key.source {
			agents = append(agents, x.Report)
			paired = paired && (x.session == nil || x.session.server.servers > 1)
		}
	}
	comparisons = slices.Clone(comparisons)
	for i := range comparisons { // with one database, an agent lacks another's leases only because that one has sent them last
		comparisons[i].Others = slices.DeleteFunc(slices.Clone(comparisons[i].Others), func(o store.Others) bool {
			other := r.newest[reporter{key.source, o.Agent}]
			return other != nil && mayShareDatabase(r.newest[key].session, other.session)
		})
	}
	return slices.DeleteFunc(troubles(key.source, key.instance, agents, comparisons, r.now()), func(t trouble) bool { return paired && t.reason == SharedName })
}

// look updates the troubles of an agent that feeds this cluster, and logs each that begins or ends. The lock is held.
func (r *reports) look(key reporter, k *storedReport) {
	now := r.troubles(key)
	if k.turns > 1 && r.now().Sub(k.turned) < turnTime { // the two servers may have different leases, so other problems may be false
		now = []trouble{{SameAgent, fmt.Sprintf("two agents called %s feed this source, perhaps with copied files: give one of them a different `instance`, "+
			"and another source name if the two DHCP servers do not share their leases", key.instance)}}
	}
	if k.session != nil && k.session.ipv4.Load() && k.session.looks.tooSlow() {
		now = append(now, trouble{SlowLooks, fmt.Sprintf("a look at this server takes longer than %v, so queries for free addresses may get no answer: "+
			"check the load and the disks of the agent's machine and of the nodes, and the network between them", slowLook)})
	}
	has := func(all []trouble, reason string) bool {
		return slices.ContainsFunc(all, func(t trouble) bool { return t.reason == reason })
	}
	for _, t := range now {
		if !has(k.troubles, t.reason) {
			r.log.Warn("a source needs attention", "source", key.source, "agent", key.instance, "reason", t.reason, "trouble", t.text)
		}
	}
	for _, t := range k.troubles {
		if !has(now, t.reason) {
			r.log.Info("a source no longer needs attention", "source", key.source, "agent", key.instance, "reason", t.reason)
		}
	}
	k.troubles = now
}

// troubled counts the connected agents whose leases need attention for this reason; for NoAgent, the sources.
func (r *reports) troubled(reason string) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.absent {
		if a.told && reason == NoAgent {
			n++
		}
	}
	for _, k := range r.newest {
		if k.Connected && slices.ContainsFunc(k.troubles, func(t trouble) bool { return t.reason == reason }) {
			n++
		}
	}
	return n
}

// shown returns the report of an agent as operators see it: with the troubles that the cluster sees after those that the agent reports.
func (k *storedReport) shown() Report {
	said := k.Report.Report.GetTrouble()
	if len(k.troubles) == 0 && (k.Connected || said == "") {
		return k.Report
	}
	parts := make([]string, 0, 1+len(k.troubles))
	switch {
	case said == "":
	case k.Connected, slices.ContainsFunc(k.Report.Report.GetProblems(), func(p *ingestv1.Problem) bool { return p.GetCode() == NoRoom }):
		parts = append(parts, said)
	default: // the problem may be over, but a disconnected agent cannot report that
		parts = append(parts, fmt.Sprintf("the agent is gone since %s; it last reported: %s", instant(k.ended), said))
	}
	for _, t := range k.troubles {
		parts = append(parts, t.text)
	}
	return k.Report.saying(strings.Join(parts, "; "), k.troubles...)
}

// saying returns a copy of the report with text as its Trouble, and with more added to its Problems.
func (r Report) saying(text string, more ...trouble) Report {
	r.Report = proto.Clone(r.Report).(*ingestv1.Report)
	r.Report.Trouble = text
	for _, t := range more {
		r.Report.Problems = append(r.Report.Problems, &ingestv1.Problem{Code: t.reason, Text: t.text})
	}
	return r
}

// refill is the advice for an operator whose DHCP server has lost leases. Its command names no source: after a migration, some of the server's leases are
// stored under the name of a former source.
const refill = "Give the server its leases back, or wait. For Kea, follow the steps in docs/maintenance.md: leasehold export --kea-config FILE"
