package ui

import (
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// relayCounts counts the relays by state. Addresses that are not in the policy are not counted.
type relayCounts struct {
	known      int
	served     int
	subscribed int            // served relays that have a subscription
	silent     int            // relays for which no node has a recorded query
	waiting    int            // relays whose state is unknown because the cluster may not have the newest leases of their source
	unproven   int            // all remaining relays (not served, silent or waiting), except those with a finding of their own
	failing    int            // unproven relays that have a failed step
	byNode     map[string]int // the number of relays at each node; a relay counts where it is subscribed, or else where it last asked
	since      time.Time      // when the nodes' query records begin
}

func countRelays(o *adminv1.Overview, list relayList) relayCounts {
	t := relayCounts{byNode: map[string]int{}, since: time.UnixMilli(list.report.GetSinceMs())}
	for _, x := range list.relays {
		if x.GetStranger() {
			continue
		}
		t.known++
		own := slices.DeleteFunc(slices.Clone(x.GetQueries()), (*adminv1.RelayQuery).GetTrial)
		running := slices.IndexFunc(own, func(q *adminv1.RelayQuery) bool { return q.GetEnd() == adminv1.RelayQuery_RUNNING })
		if len(own) > 0 {
			t.byNode[own[max(running, 0)].GetNode()]++
		}
		switch is, how := relayState(o, x, diagnose.Steps(list.report, x, o.GetFindings())); {
		case worstAbout(o, diagnose.Relay, x.GetName()) != nil:
		case is == good:
			if t.served++; running >= 0 {
				t.subscribed++
			}
		case is != unknown:
			t.unproven++
			t.failing++
		case len(own) == 0:
			t.silent++
		case how == waitsForSource:
			t.waiting++
		default:
			t.unproven++
		}
	}
	return t
}

// servedSentence returns a sentence that says how many relays are served. It returns "" if no relay is known to be served.
func (t relayCounts) servedSentence() string {
	if t.served == 0 {
		return ""
	}
	return formatNOfAll(t.served, t.known, "relay", "relays") + " served."
}

// silentSentence returns a sentence that says how many relays have sent no query. It returns "" if there is no such relay.
func (t relayCounts) silentSentence() string {
	if t.silent == 0 {
		return ""
	}
	return formatCount(t.silent, "relay has", "relays have") + " not asked since " + formatClockTime(t.since) + ", when the nodes' records begin. Some relays ask only when they start."
}

// unknownSentence returns a sentence about the relays that are not known to be served. It leaves out the relays that are counted in t.waiting, because the
// page names their source elsewhere. It returns "" if there is nothing to report.
func (t relayCounts) unknownSentence(report *adminv1.RelayReport) string {
	switch {
	case t.known == 0:
		return "The nodes have not listed the relays."
	case t.unproven > 0:
		return joinSentences("For "+formatCount(t.unproven, "relay", "relays")+" the nodes have seen no whole answer arrive lately.", t.silentSentence())
	case t.silent == 0 && report.GetUnaskedLeases() > 0:
		return formatCount(report.GetUnaskedLeases(), "lease", "leases") + " came through other relays, which have not asked since " + formatClockTime(t.since) + "."
	}
	return t.silentSentence()
}
