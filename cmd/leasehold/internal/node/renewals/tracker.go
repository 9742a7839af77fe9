package renewals

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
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
		g = &Group{state: state{Place: p}}
		t.add(g)
	}
	if g.horizon == 0 {
		if g.horizon, g.tally = complete-settleTime, newTally(); s.LacksServer(p.Source) {
			t.mu.Lock()
			g.noteLackingServer()
			t.mu.Unlock()
		}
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
	index, makeRoom := t.timeline.advance(now)
	unbound := map[string]bool{} // by source, so that the places of one fault stall together
	for p, g := range t.groups {
		if g.horizon != 0 && g.failsToRebind() {
			unbound[p.Source] = true
		}
	}
	for p, g := range t.groups {
		empty, defined := g.horizon == 0, s.Defines(p)
		if empty {
			g.horizon, g.tally = s.CompleteUntil(p.Source)-settleTime, newTally()
		}
		retired := g.horizon < 0 || g.Defined && !defined && (empty || g.isStalled())
		unused := empty && !(g.Watched && g.isStalled() && defined) && g.horizon-g.Since > maxStall
		if clockWentBack := g.Checked > now; retired || unused || clockWentBack {
			delete(t.groups, p)
			continue
		}
		if g.finishCount(defined, unbound[p.Source]); makeRoom != nil {
			makeRoom(&g.history)
		}
		g.history[index].add(g.tally.came, g.tally.missed)
		if g.horizon = 0; g.Watched {
			t.came, t.missed, next = t.came+uint64(g.tally.came), t.missed+uint64(g.tally.missed), min(next, g.tally.nextLate)
		}
	}
	t.dropReplaced()
	return next
}

// dropReplaced forgets the stalled groups whose clients have come back at a new place on their link, as behind a relay that was replaced.
func (t *Tracker) dropReplaced() {
	stalled := map[netip.Prefix][]*Group{}
	for p, g := range t.groups {
		if g.Watched && g.isStalled() {
			stalled[p.Link] = append(stalled[p.Link], g)
		}
	}
	back := map[*Group]float64{}
	for p, heir := range t.groups {
		for _, g := range stalled[p.Link] {
			if heir.Since > g.FirstMissed && (heir.Began > g.Since || t.now-g.Since > maxStall) {
				if back[g] += heir.Usual; 2*back[g] >= g.Usual {
					delete(t.groups, g.Place)
				}
			}
		}
	}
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
		if g.Watched {
			out.Watched, out.IntervalMs = out.Watched+uint64(g.Usual+0.5), max(out.IntervalMs, int64(g.Interval))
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

// Save writes what the tracker has learned, so that a stall outlasts a restart. It has no data of single clients.
func (t *Tracker) Save(w io.Writer) error {
	t.mu.Lock()
	states := make([]state, 0, len(t.groups))
	for _, g := range t.groups {
		if g.Interval > 0 {
			states = append(states, g.state)
		}
	}
	t.mu.Unlock()
	buffered := bufio.NewWriter(w)
	encoder := json.NewEncoder(buffered)
	for i := range states {
		if err := encoder.Encode(&states[i]); err != nil {
			return err
		}
	}
	return buffered.Flush()
}

// Load reads what Save has written, before the first count. After an error the tracker has the groups that came before it.
func (t *Tracker) Load(r io.Reader) error {
	for decoder := json.NewDecoder(r); len(t.groups) < maxGroups; {
		g := new(Group)
		if err := decoder.Decode(&g.state); err == io.EOF {
			break
		} else if err != nil {
			return fmt.Errorf("read line %d: %w", len(t.groups)+1, err)
		}
		if g.Valid > 0 {
			t.add(g)
		}
	}
	return nil
}
