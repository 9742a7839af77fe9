package rules_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// leased is what a client has, or a server thinks so: a number stands for the client and the prefix that it gets.
type leased map[int]int // by number, the second of the newest transaction

// dhcp is a DHCP server and its agent, in the tests of what silence means.
type dhcp struct {
	st       store.Statement
	has      leased
	backup   leased
	listed   bool         // whether there was a full statement of what it remembers now
	reads    bool         // whether the session has so far only reported its lease file
	anew     int          // since when it has had another database while the session had made no statement; 0: it has not
	lost     uint64       // what its memory was called before its file was lost, while it ran on; 0: that did not happen
	released map[int]bool // what it ended since, and told nobody
}

const lifetime = 7200 // seconds

// world is clients, one or two servers that feed under one name, and a cluster.
type world struct {
	*storetest.Server
	r       *rapid.T
	servers []*dhcp
	pair    bool // they share their leases while the line between them is whole
	cut     bool
	online  leased // what clients use
	known   leased // as far as the cluster was told
	epochs  uint64
	log     []string
}

func (w *world) note(format string, args ...any) { w.log = append(w.log, fmt.Sprintf(format, args...)) }

func (w *world) second() int { return int(w.Clock / 1000) }

// knowing is who gets what a server gives.
func (w *world) knowing(d *dhcp) []*dhcp {
	if w.pair && !w.cut {
		return w.servers
	}
	return []*dhcp{d}
}

// grant has a client get or renew its lease at a server; each server of two that share nothing has clients of its own.
func (w *world) grant(d *dhcp, n int, tell bool) {
	w.note("%s gives %d, told: %v", d.st.Agent, n, tell)
	for _, s := range w.knowing(d) {
		s.has[n] = w.second()
	}
	w.online[n] = w.second()
	if delete(d.released, n); tell {
		w.Say(d.st.Epoch, [2]int{n, w.second()})
		w.known[n] = w.second()
	}
}

// release has a client give its lease back to a server that has it.
func (w *world) release(d *dhcp, n int, tell bool) {
	if _, ok := d.has[n]; !ok {
		return
	}
	w.note("%d is released at %s, told: %v", n, d.st.Agent, tell)
	known := w.known[n] == d.has[n]
	delete(w.online, n)
	delete(w.known, n)
	for _, s := range w.knowing(d) {
		delete(s.has, n)
	}
	if tell {
		w.Clock++
		w.Apply(store.Batch{Index: storetest.Context(w.Store).Index, Clock: w.Clock, Source: "kea", Epoch: d.st.Epoch, Changes: []binding.Change{{Event: binding.End, Reason: binding.Released,
			Binding: binding.Binding{Kind: binding.PD, Prefix: storetest.Delegated(n), DUID: fmt.Append(nil, "client ", n), IAID: 1, LastTransaction: binding.Time(w.second()) * 1000}}}})
		return
	}
	if d.listed && known && !d.reads {
		d.released[n] = true
	}
}

// lists is a full statement, which may break off.
func (w *world) lists(d *dhcp, whole bool) {
	var rows [][2]int
	for _, n := range slices.Sorted(maps.Keys(d.has)) {
		if d.has[n]+lifetime > w.second() {
			rows = append(rows, [2]int{n, d.has[n]})
		}
	}
	if d.anew > 0 { // what came since proves nothing of what was there before, and is stated apart
		w.epochs++
		w.BeginStatement(storetest.Context(w.Store).Index, w.Clock, "kea", store.Statement{Epoch: d.st.Epoch, Agent: d.st.Agent, Memory: 1000 + w.epochs})
		for _, row := range rows {
			if row[1] >= d.anew {
				w.Say(d.st.Epoch, row)
			}
		}
		d.anew = 0
	}
	if !whole {
		rows = rows[:len(rows)/2]
	}
	w.note("%s lists %v, whole: %v", d.st.Agent, rows, whole)
	d.listed, d.reads = whole || d.listed && !d.reads, false
	w.BeginStatement(storetest.Context(w.Store).Index, w.Clock, "kea", d.st)
	w.Say(d.st.Epoch, rows...)
	for _, row := range rows {
		if w.online[row[0]] == row[1] {
			w.known[row[0]] = row[1]
		}
	}
	if whole {
		w.EndStatement(storetest.Context(w.Store).Index, w.Clock, "kea", d.st.Epoch, store.StatementEnd{})
	}
}

// reads has the agent of a server begin anew, and tell its lease file before it makes a statement: rows that have run out are ends.
func (w *world) reads(d *dhcp) {
	w.epochs++
	w.note("the agent of %s begins again, and reads %v", d.st.Agent, d.has)
	d.st.Epoch, d.reads = w.epochs, true
	for _, n := range slices.Sorted(maps.Keys(d.has)) {
		at := d.has[n]
		if at+lifetime > w.second() {
			w.Say(d.st.Epoch, [2]int{n, at})
			if w.online[n] == at {
				w.known[n] = at
			}
			continue
		}
		w.Clock++
		w.Apply(store.Batch{Index: storetest.Context(w.Store).Index, Clock: w.Clock, Source: "kea", Epoch: d.st.Epoch, Changes: []binding.Change{{Event: binding.End, Reason: binding.Deleted,
			Binding: binding.Binding{Kind: binding.PD, Prefix: storetest.Delegated(n), LastTransaction: binding.Time(at) * 1000}}}})
	}
}

// fetch has the servers of a pair fetch each other's leases, as they do when one begins and when the line is whole again.
func (w *world) fetch() {
	for _, s := range w.servers {
		for _, other := range w.servers {
			for n, at := range other.has {
				s.has[n] = max(s.has[n], at)
			}
		}
	}
}

// forgets has a server begin with another database, and its agent know that it did. Of a pair one does so at a time, and not while the line is
// cut: two that have each lost something, and then fetch the rest from one another, can look as if they remembered all.
func (w *world) forgets(d *dhcp, has leased) {
	if w.pair && w.cut {
		return
	}
	w.note("%s begins again with %v", d.st.Agent, has)
	w.epochs++
	d.has, d.lost, d.st.Memory, d.listed, d.released = maps.Clone(has), d.st.Memory, 1000+w.epochs, false, map[int]bool{}
	if d.reads && d.anew == 0 {
		d.anew = w.second()
	}
	if w.pair {
		w.fetch()
	}
}

// check compares what is there with what clients use.
func (w *world) check() []int {
	live := storetest.Numbers(w.Settle())
	for _, n := range slices.Sorted(maps.Keys(w.online)) {
		if w.known[n] == w.online[n] && w.online[n]+lifetime > w.second() && !slices.Contains(live, n) {
			w.r.Fatalf("client %d is online, and its lease is not there, but %v\n%v", n, live, w.log)
		}
	}
	return live
}

// TestNoCustomerLosesARoute lets servers under one name give, renew and end leases, lose their databases, get old ones back, be cut apart
// and state everything, whole or not, in any order. No client that is online and whose lease runs is ever without it; and what a server has
// ended in silence is gone with its next full statement, if the server has forgotten nothing since it stated it.
func TestNoCustomerLosesARoute(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		w := &world{Server: storetest.NewServer(t), r: r, pair: rapid.Bool().Draw(r, "pair"), online: leased{}, known: leased{}, epochs: 10}
		for i := range rapid.IntRange(1, 2).Draw(r, "servers") {
			w.servers = append(w.servers, &dhcp{st: store.Statement{Epoch: uint64(i + 1), Agent: string(rune('a' + i)), Memory: uint64(i + 1)},
				has: leased{}, backup: leased{}, released: map[int]bool{}})
		}
		for _, d := range w.servers {
			w.lists(d, true)
		}
		for range rapid.IntRange(1, 40).Draw(r, "steps") {
			i := rapid.IntRange(0, len(w.servers)-1).Draw(r, "server")
			d, tell := w.servers[i], rapid.Bool().Draw(r, "tell")
			n := rapid.IntRange(0, 4).Draw(r, "client")
			if !w.pair {
				n = 2*n + i
			}
			w.Clock += binding.Time(rapid.IntRange(1, 900).Draw(r, "seconds")) * 1000
			switch rapid.SampledFrom([]string{"grant", "grant", "grant", "release", "list", "list", "break off", "save", "lose", "restore", "agent", "read", "back", "cut"}).Draw(r, "what") {
			case "grant":
				w.grant(d, n, tell)
			case "release":
				w.release(d, n, tell)
			case "list":
				silent := maps.Clone(d.released)
				w.lists(d, true)
				live := w.check()
				for n := range silent {
					if _, back := w.online[n]; !back && len(w.servers) == 1 && slices.Contains(live, n) {
						r.Fatalf("%d has ended, and is still there\n%v", n, w.log)
					}
				}
				clear(d.released)
			case "break off":
				w.lists(d, false)
			case "save": // one made while a pair is cut apart may lack what the partner gave, and have what is newer
				if !w.pair || !w.cut {
					d.backup = maps.Clone(d.has)
				}
			case "lose":
				w.forgets(d, leased{})
			case "restore":
				w.forgets(d, d.backup)
			case "agent":
				if !d.listed {
					break // an agent that sees its server begin again makes a statement within seconds
				}
				w.epochs++
				w.note("the agent of %s begins again", d.st.Agent)
				d.st.Epoch = w.epochs
				w.lists(d, true)
				clear(d.released)
			case "read":
				if d.listed {
					w.reads(d)
				}
			case "back": // the agent begins again, and knows a server that has lost its file by its process
				if d.listed && d.lost > 0 {
					w.epochs++
					w.note("the memory of %s is %d again", d.st.Agent, d.lost)
					d.st.Epoch, d.st.Memory, d.lost = w.epochs, d.lost, d.st.Memory
					w.lists(d, true)
					clear(d.released)
				}
			case "cut":
				if w.cut = !w.cut; !w.cut && w.pair {
					w.fetch()
				}
			}
			w.check()
		}
		w.Clock += (lifetime + 1) * 1000
		if live := w.check(); len(live) > 0 {
			r.Fatalf("%v are there after their lifetimes\n%v", live, w.log)
		}
	})
}
