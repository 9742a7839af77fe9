package relays

import (
	"bytes"
	"net/netip"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// unsentBudget is how long findUnsent may read leases for one report. The next report continues the work.
const unsentBudget = 200 * time.Millisecond

// unsentCache keeps the lease counts that findUnsent has computed for each query. After a new census, findUnsent computes as many of them
// again as it can within unsentBudget.
type unsentCache struct {
	mu    sync.Mutex
	older map[queryKey]olderCount
	next  int // the index of the relay at which findUnsent continues
}

type olderCount struct {
	leases uint64
	census time.Time
}

type queryKey struct {
	selector
	ms int64
}

// findUnsent finds answers that lacked leases, for example because an agent was late or a stanza was wrong at that time. It compares the
// number of leases in each answer with the number of matching leases that are older than the query. Newer leases do not matter, because a
// relay learns them from the messages that it relays.
func (j *joinedRelays) findUnsent(view *store.View, cache *unsentCache) {
	cache.mu.Lock()
	defer cache.mu.Unlock()
	until, before, from := time.Now().Add(unsentBudget), cache.older, cache.next
	cache.older = map[queryKey]olderCount{}
	for i := range j.seen {
		at := (from + i) % len(j.seen)
		x := j.seen[at]
		for _, answer := range x.Answers {
			f := x.familyOf(answer.GetQuery())
			if j.census == nil || f.subscribed || answer.GetMissing() > 0 || answer.GetSent() >= j.census.ofFamily(answer.GetQuery().GetIpv4()).leasesOn(f.paths) {
				continue
			}
			stanza, judged := j.roster.stanzaOf(answer.GetQuery().GetFrom(), x.certified.GetCertificate()), map[selector]bool{}
			for _, q := range f.round {
				key := queryKey{selectorOf(q), startMS(q)}
				othersHidden := stanza != nil && stanza.Restricted != nil && q.GetLeases() > 0
				if !wasAnswered(q) || judged[key.selector] {
					continue
				}
				if judged[key.selector] = true; q.GetNarrowed() || othersHidden {
					continue
				}
				older := before[key]
				if !older.census.Equal(j.census.at) && time.Now().Before(until) {
					older, cache.next = olderCount{countOlder(view, q, view.Clock().Add(time.UnixMilli(key.ms).Sub(j.now)-clockSlack)), j.census.at}, at+1
				}
				cache.older[key] = older
				answer.Missing += older.leases - min(older.leases, q.GetLeases())
			}
			if q := answer.GetQuery(); answer.GetMissing() > 0 && j.isUpToDate(q) {
				x.Problems = append(x.Problems, &adminv1.RelayProblem{Kind: adminv1.RelayProblem_UNSENT, SinceMs: q.GetLastMs(), Query: q, Leases: answer.GetMissing()})
			}
		}
	}
}

// countOlder counts the leases in force that a query by relay-id or link-address selects, and whose last transaction was before a time.
func countOlder(view *store.View, q *adminv1.RelayQuery, before binding.Time) (n uint64) {
	query := binding.Query{By: binding.ByRelayID, Value: relayIDOf(q), Family: binding.IPv6}
	if a, err := netip.ParseAddr(q.GetValue()); err == nil && q.GetType() == diagnose.ByLink {
		query.By, query.Links = binding.ByLinkAddress, view.SelectLinks(nil, a)
	} else if len(query.Value) == 0 {
		return 0
	} else if q.GetIpv4() {
		query.Family = binding.IPv4
	}
	var c binding.Client
	for cursor := view.Select(query); cursor.Next(&c); {
		for i := range c.Entries {
			e := &c.Entries[i]
			selected := query.By == binding.ByLinkAddress || e.Chain.HasRelayID(query.Value) || q.GetIpv4() && bytes.Equal(binding.ReadID4(c.DUID, e.Options, query.By), query.Value)
			isInForce := e.State == binding.Active && binding.Remaining(e.Valid, e.LastTransaction, view.Clock().Add(clockSlack)) > 0
			if selected && isInForce && e.LastTransaction < before && !view.IsEndedElsewhere(c.DUID, e) {
				n++
			}
		}
	}
	return n
}
