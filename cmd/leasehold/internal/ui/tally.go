package ui

import (
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// tally counts the relays by what has been seen of them. Strangers are no relays.
type tally struct {
	known     int
	served    int
	following int            // of the served ones
	silent    int            // no node remembers a query of theirs
	unproven  int            // they have asked, are not seen to be served, and have no finding of their own
	failing   int            // of those, how many have a step that fails
	byNode    map[string]int // where they are subscribed, or else have asked last
	since     time.Time      // from when the nodes remember
}

func newTally(o *adminv1.Overview, list relayList) tally {
	t := tally{byNode: map[string]int{}, since: time.UnixMilli(list.report.GetSinceMs())}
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
				t.following++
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

// servedSentence says how many relays are served; nothing if none is seen to be.
func (t tally) servedSentence() string {
	if t.served == 0 {
		return ""
	}
	return soMany(t.served, t.known, "relay", "relays") + " served."
}

// silentSentence says why nothing is known of some relays, if that is so.
func (t tally) silentSentence() string {
	if t.silent == 0 {
		return ""
	}
	return some(t.silent, "relay has", "relays have") + " not asked since " + clockTime(t.since) + ", when the nodes' records begin. Some relays ask only when they start."
}

// gaps says of which relays too little has been seen; nothing if all are served.
func (t tally) gaps(report *adminv1.RelayReport) string {
	switch {
	case t.known == 0:
		return "The nodes have not listed the relays."
	case t.unproven > 0:
		return sentences("For "+some(t.unproven, "relay", "relays")+" the nodes have seen no whole answer arrive lately.", t.silentSentence())
	case t.silent == 0 && report.GetUnaskedLeases() > 0:
		return some(report.GetUnaskedLeases(), "lease", "leases") + " came through other relays, which have not asked since " + clockTime(t.since) + "."
	}
	return t.silentSentence()
}
