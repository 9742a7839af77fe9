package service

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// failureWindow is the time in which two checks must find new failures. A client that gets no lease tries again, in DHCPv4 at least every
// 64 s (RFC 2131 4.1).
const failureWindow = 3 * time.Minute

// statisticsRest times the duration of statistic-get-all is the pause until the next, because Kea answers no client meanwhile.
const statisticsRest = 100

// failureWatch follows how often Kea has searched a client's pools in vain. Kea has another counter for clients whose classes allow no pool, which is
// what the operator wants, and for those that ask for a kind of lease that the subnet does not offer.
type failureWatch struct {
	total  int64
	byLink map[string]int64        // by the link's first prefix, or "" if that is not known; nil before the first check
	rises  map[string][2]time.Time // by the same key: the two newest checks that found new failures, the newer first
	next   time.Time               // of statistic-get-all, at the earliest
}

// check returns a problem for each link on which Kea fails again and again.
func (w *failureWatch) check(ctx context.Context, kea *control.Control, links map[string]*binding.Link, now time.Time) (out []*ingestv1.Problem) {
	name := kea.Spell("v6-allocation-fail")
	if !now.Before(w.next) {
		w.read(ctx, kea, name, links, now)
	}
	for _, link := range slices.Sorted(maps.Keys(w.rises)) {
		if now.Sub(w.rises[link][1]) < failureWindow {
			out = append(out, &ingestv1.Problem{Code: ingestv1.ProblemPoolExhausted, Link: link,
				Text: fmt.Sprintf("in the last three minutes Kea has found nothing free in the pools that a client may use (its %s is %d)", name, w.byLink[link])})
		}
	}
	return out
}

// read notes which counters have risen. It asks for those of the subnets only if the total has changed.
func (w *failureWatch) read(ctx context.Context, kea *control.Control, name string, links map[string]*binding.Link, now time.Time) {
	all, err := kea.Statistics(ctx, name)
	total := all[name].Value()
	if err != nil || w.byLink != nil && total == w.total {
		return
	}
	byLink := map[string]int64{"": total}
	if total > 0 && len(links) > 0 && len(links) <= control.StatisticsMost {
		began := time.Now()
		all, err = kea.Statistics(ctx, "")
		if w.next = now.Add(statisticsRest * time.Since(began)); err != nil {
			return
		}
		byLink = sumByLink(all, name, links)
	}
	if w.byLink == nil { // old failures say nothing about the present
		w.rises = map[string][2]time.Time{}
	} else {
		for link, n := range byLink {
			if n > w.byLink[link] {
				w.rises[link] = [2]time.Time{now, w.rises[link][0]}
			}
		}
	}
	w.total, w.byLink = total, byLink
}

// sumByLink adds up the subnets' statistics of one name.
func sumByLink(all map[string]control.Statistic, name string, links map[string]*binding.Link) map[string]int64 {
	sums := map[string]int64{}
	for key, s := range all {
		id, ok := strings.CutSuffix(strings.TrimPrefix(key, "subnet["), "]."+name)
		if link := links[id]; ok && link != nil {
			sums[link.Prefixes[0].String()] += s.Value()
		} else if ok {
			sums[""] += s.Value()
		}
	}
	return sums
}
