package renewals

import (
	"strings"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// maxGroups limits the memory of a tracker. Clients at further places are not watched.
const maxGroups = 1 << 16

// settleTime is how long after a transaction the cluster certainly has it, in milliseconds, if its source is complete then: servers round down.
const settleTime = 2000

// Sources says what the cluster knows during one count.
type Sources interface {
	// CompleteUntil returns up to when the cluster has the renewals of a source. It returns 0 if nothing proves that, as for a pushed list.
	CompleteUntil(source string) binding.Time
	// LacksServer reports whether a server of a source with several may be down.
	LacksServer(source string) bool
	// Defines reports whether a source defines the link of a place.
	Defines(Place) bool
	// GiveWay is called between the steps of long work. It may pause.
	GiveWay()
}

// Tracker follows the renewals of all groups. One goroutine counts: it calls GroupAt and Group.Count for all clients, and then FinishCount. Any
// goroutine may call the other methods. The zero value is ready to use.
type Tracker struct {
	mu           sync.Mutex // the goroutine that counts needs it only to write
	groups       map[Place]*Group
	timeline     timeline
	now          binding.Time
	clients      uint64
	came, missed uint64
}

// GroupAt returns the group of a place for the count under way, or nil if its renewals cannot be followed.
func (t *Tracker) GroupAt(p Place, s Sources) *Group {
	g, complete := t.groups[p], s.CompleteUntil(p.Source)
	if complete == 0 || g == nil && len(t.groups) == maxGroups {
		return nil
	}
	if g == nil {
		g = &Group{Place: p}
		t.add(g)
	}
	if g.horizon == 0 {
		g.beginCount(complete)
		t.mu.Lock()
		g.noteServers(s.LacksServer(p.Source))
		t.mu.Unlock()
	}
	return g
}

func (t *Tracker) add(g *Group) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.groups == nil {
		t.groups = map[Place]*Group{}
	}
	t.groups[g.Place] = g
}

// FinishCount ends a count of clients, of which the groups may have only some. It returns the cluster time at which the next renewal becomes
// late: until then a further count finds nothing new, unless leases change.
func (t *Tracker) FinishCount(now binding.Time, clients uint64, s Sources) (next binding.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.now, t.clients, next = now, clients, never
	for p, g := range t.groups {
		if s.GiveWay(); g.horizon == 0 {
			g.beginCount(s.CompleteUntil(p.Source))
		}
		retired := g.horizon < 0 || g.Defined && g.isHit() && !s.Defines(p) // before findMoves: its leases may go on, on a link that is made up
		if clockWentBack := g.Checked > now; retired || clockWentBack {
			delete(t.groups, p)
		} else {
			g.reviewClients(now)
		}
	}
	findMoves(t.groups, s.GiveWay)
	forgetMovedMeanwhile(t.groups)
	forgetReturned(t.groups)
	index, makeRoom := t.timeline.advance(now)
	for p, g := range t.groups {
		s.GiveWay()
		defined := s.Defines(p)
		if retired := g.Defined && !defined && g.leases == 0; retired || len(g.clients) == 0 && g.remembered == 0 {
			delete(t.groups, p)
			continue
		}
		g.Defined = defined
		if g.finishCount(now); makeRoom != nil {
			makeRoom(&g.history)
		}
		if g.history[index].add(g.came, g.missed); g.watched() > 0 {
			t.came, t.missed = t.came+uint64(g.came), t.missed+uint64(g.missed)
		}
		if next = min(next, g.nextLate); g.Missing > 0 {
			next = now
		}
		g.count = count{}
	}
	findStalls(t.groups)
	return next
}

// Report returns the places that have lost customers. relayOf returns the name of the relay of a place, or "".
func (t *Tracker) Report(relayOf func(Place) string) *adminv1.RenewalReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := &adminv1.RenewalReport{Clients: t.clients, Came: t.came, Missed: t.missed, CountedMs: int64(t.now)}
	for p, g := range t.groups {
		if g.Clients > 0 {
			name := relayOf(p)
			if isBare := name == "" || strings.ReplaceAll(name, ":", "") == p.RelayID; !isBare || g.Relay == "" { // a known name says more than an id
				g.Relay = name
			}
		}
		out.Watched = min(out.Watched+g.watched(), out.Clients)
	}
	out.Stalls, out.Unseen = findStalls(t.groups), findUnseen(t.groups)
	return out
}

// History returns the renewals of the last hours at the places that match.
func (t *Tracker) History(matches func(Place) bool) *adminv1.RenewalHistory {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timeline.width == 0 {
		return nil
	}
	n := (t.now-t.timeline.first)/t.timeline.width + 1
	out := &adminv1.RenewalHistory{FirstMs: int64(t.timeline.first), WidthMs: int64(t.timeline.width), Came: make([]uint64, n), Missed: make([]uint64, n)}
	for p, g := range t.groups {
		if !matches(p) {
			continue
		}
		for i, b := range g.history[:n] {
			out.Came[i], out.Missed[i] = out.Came[i]+uint64(b.came), out.Missed[i]+uint64(b.missed)
		}
		if g.watched() > 0 {
			out.Watched, out.IntervalMs = out.Watched+g.Usual, max(out.IntervalMs, int64(g.Interval))
		}
	}
	return out
}

// IsEmpty reports whether the tracker has not finished a count. It has nothing new to save then.
func (t *Tracker) IsEmpty() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.now == 0
}
