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
	silent     int            // relays of which no node remembers a query
	unproven   int            // relays that have asked, are not seen to be served, and have no finding of their own
	failing    int            // unproven relays that have a failed step
	byNode     map[string]int // relays by the node at which they are subscribed, or else have asked last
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
		switch is, _ := relayState(o, x, diagnose.Steps(list.report, x, o.GetFindings())); {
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
		default:
			t.unproven++
		}
	}
	return t
}

// servedSentence says how many relays are served. It returns "" if none is seen to be served.
func (t relayCounts) servedSentence() string {
	if t.served == 0 {
		return ""
	}
	return formatNOfAll(t.served, t.known, "relay", "relays") + " served."
}

// silentSentence says how many relays have not asked. It returns "" if all have.
func (t relayCounts) silentSentence() string {
	if t.silent == 0 {
		return ""
	}
	return formatCount(t.silent, "relay has", "relays have") + " not asked since " + formatClockTime(t.since) + ", when the nodes' records begin. Some relays ask only when they start."
}

// unknownSentence says about which relays too little is known. It returns "" if all are served.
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
