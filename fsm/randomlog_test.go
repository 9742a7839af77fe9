package fsm_test

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/testdata/replay"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// The logs that end at FloorLevel must not change, because the last release has recorded their digests. So a step that needs a newer level may draw random
// numbers only after the log has reached that level. No entry is compressed, because the compressor's output may depend on its version and on the
// processor.

// logsOfLevel is how many logs of a round end at each level.
var logsOfLevel = [...]int{fsm.FloorLevel: 150, fsm.MaxLevel: 24}

// randomLogs yields the logs of some rounds of seeds. With round 0, the fixed logs follow.
func randomLogs(t *testing.T, firstRound, rounds int) iter.Seq[replay.Log] {
	return func(yield func(replay.Log) bool) {
		for level := fsm.FloorLevel; level <= fsm.MaxLevel; level++ {
			n := logsOfLevel[level]
			for seed := firstRound * n; seed < (firstRound+rounds)*n; seed++ {
				if !yield(randomLog(t, level, seed)) {
					return
				}
			}
		}
		for _, f := range fixedLogs {
			if firstRound > 0 || !yield(f.log(t)) {
				return
			}
		}
	}
}

// network writes a log. It has few addresses and clients, so that reports meet. It never reads a state machine: the log must not depend on
// the code that it tests.
type network struct {
	*rand.Rand
	t       *testing.T
	log     replay.Log
	level   uint32
	term    uint64
	clock   binding.Time
	epochs  uint64
	calm    bool // whether faults and operators are rare, so that proofs hold for a while
	servers []*server
	granted []binding.Binding
}

func newNetwork(t *testing.T, level uint32, seed int) *network {
	return &network{Rand: rand.New(rand.NewPCG(uint64(seed), uint64(level))), t: t, level: 1, term: 1, clock: 1_800_000_000_000}
}

func (n *network) oneIn(count int) bool { return n.IntN(count) == 0 }

func pick[T any](n *network, of ...T) T { return of[n.IntN(len(of))] }

func randomLog(t *testing.T, level uint32, seed int) replay.Log {
	n := newNetwork(t, level, seed)
	n.log = replay.Log{Name: fmt.Sprintf("level%d-seed%d", level, seed), Level: level}
	n.calm = n.oneIn(2)
	n.settings()
	for range n.IntN(3) {
		n.add(fsm.AppendTick(nil, 1024), nil) // ticks may come before the entry that raises the level
	}
	length := 300
	if extreme := n.extreme(seed % logsOfLevel[level]); extreme != nil {
		n.raise(level)
		extreme()
		length = len(n.log.Entries) + 30
	} else {
		n.raise(pick(n, level, fsm.FloorLevel))
		n.addServers(n.oneIn(2), pick(n, 1, 2, 2, 3), pick(n, 0, 0, 1, 1, 2))
	}
	for len(n.log.Entries) < length || n.level < level {
		s := pick(n, n.servers...)
		n.step(s)
		if n.level < level && n.IntN(80) < int(level-n.level) {
			pick(n, n.beginResync, n.resync, n.grant)(s) // the level rises during a resync, during a sweep, or at rest
			n.raise(level)
		}
	}
	return n.log
}

func (n *network) add(entry []byte, err error) {
	errtest.Must(n.t, err)
	e := &raft.Log{Index: uint64(len(n.log.Entries) + 1), Term: n.term, Type: raft.LogNoop}
	n.clock += pick[binding.Time](n, 0, 1, 20, 300)
	if entry != nil {
		fsm.Seal(entry, n.clock)
		e.Type, e.Data = raft.LogCommand, entry
	}
	n.log.Entries = append(n.log.Entries, e)
}

func (n *network) raise(level uint32) {
	if level > n.level {
		n.level = level
		n.add(fsm.AppendLevel(nil, level), nil)
	}
	if !n.oneIn(8) {
		n.add(fsm.AppendEvents(nil), nil)
	}
}

func (n *network) settings() {
	window := pick(n, 5*time.Second, time.Minute, 10*time.Minute)
	n.add(fsm.AppendSettings(nil, fsm.Settings{ClusterID: "11111111-2222-4333-8444-555555555555", ServerDUID: []byte("duid"), CatchUp: window}))
}

func (n *network) step(s *server) {
	switch dice := n.IntN(100); {
	case dice < 28:
		n.grant(s)
	case dice < 38:
		n.end(s)
	case dice < 42:
		n.reportLate(s)
	case dice < 62:
		n.tick()
	case dice < 71:
		n.clock += pick[binding.Time](n, 1000, 1000, 3000, 3000, 8000, 20_000, 70_000)
		n.tick()
	case dice < 78 && s.resyncing:
		n.endResync(s)
	case dice < 74:
		pick(n, n.beginResync, n.resync)(s)
	case dice < 80 && s.away:
		n.restart(s)
	case dice < 80, n.calm && !n.oneIn(3):
	case dice < 83:
		n.changeLink(s)
	case dice < 93:
		n.fault(s)
	case dice < 96:
		n.forget(s)
	default:
		n.administer()
	}
}

// tick lets the leader do its work, with the looks of the agents that are connected.
func (n *network) tick() {
	limit := pick[uint32](n, 0, 1, 1, 2, 1024, 1024, 1024)
	if n.oneIn(6) {
		n.add(fsm.AppendTick(nil, limit), nil)
		return
	}
	var looks []proof.Record
	for _, s := range n.servers {
		if s.away || s.resyncing && !n.oneIn(4) {
			continue
		}
		r := s.look
		r.Complete, r.Sole = n.clock-pick[binding.Time](n, 0, 50, 900), len(n.partners(s)) == 0
		if r.Partner == proof.Updated && !n.oneIn(4) {
			r.Contact = r.Complete - 500
		}
		if n.level >= 15 {
			if r.Watch = pick(n, proof.Watching, proof.Watching, proof.Starting, proof.NoWatch); n.oneIn(20) {
				r.Unwritten = s.session.Epoch
			}
		}
		looks = append(looks, r)
	}
	entry, _ := fsm.AppendComplete(nil, limit, looks)
	n.add(entry, nil)
}

func (n *network) someSources() []uint16 {
	return pick(n, nil, []uint16{1}, []uint16{2}, []uint16{1, 2}, []uint16{1, 2, 3})
}

func (n *network) forget(s *server) {
	agent := pick(n, s.look.Agent, s.look.Agent, s.look.Agent, s.look.Replaces)
	kinds := []store.Forget{{}, {Missing: true}, {Agent: agent}, {Agent: agent, Missing: true}}
	kinds = append(kinds, store.Forget{Agent: s.look.Agent, Keep: true})
	rest := store.Forget{Agent: agent, Maintenance: true}
	kinds = append(kinds, store.Forget{Keep: true}, rest, rest, rest)
	what := pick(n, kinds...)
	n.add(fsm.AppendForget(nil, s.session.Source, what))
	if what.Agent == "" && what.Missing {
		return
	}
	n.grant(s) // its session may be unknown now
	s.away = !what.Maintenance || n.oneIn(2)
	if what.Agent == "" {
		for _, p := range n.partners(s) {
			n.restart(p)
		}
	}
}

func (n *network) administer() {
	switch dice := n.IntN(8); {
	case n.oneIn(2):
		sources := n.someSources()
		n.add(fsm.AppendAwait(nil, n.clock, sources), nil)
	case dice < 3:
		n.add(fsm.AppendGrace(nil, pick(n, 0, 10*time.Second, time.Minute, time.Hour)))
	case dice == 3:
		n.add(fsm.AppendCheckpoint(nil, fsm.Checkpoint{Index: 1}), nil)
	case dice == 4:
		n.add(fsm.AppendDocument(nil, fsm.DocumentPolicy, fsm.Document{Version: 1 + n.Uint64N(2), Data: []byte("policy")}))
	case dice == 6:
		n.settings()
	default:
		n.term++
		n.add(nil, nil)
	}
}

// extreme returns a function that writes the beginning of the i-th log of a round, or nil if that log is purely random. The first few logs of each round
// use such a function to reach a limit that random steps never reach.
func (n *network) extreme(i int) func() {
	if all := []func(){n.manyLeases, n.manyResyncs, n.manyLinks, n.manyContests}; i < len(all) {
		return all[i]
	}
	return nil
}

// manyLeases splits pages and the record of a client, moves more bindings than one part of a review, and empties the pages again.
func (n *network) manyLeases() {
	n.addServers(false, 1, 1)
	s := n.servers[0]
	for i := range 2000 {
		s.leases = append(s.leases, n.lease(s, 3*i, max(i, 200)))
	}
	n.resync(s)
	s.links = []*binding.Link{{Label: "all", Prefixes: []netip.Prefix{s.subnet(0), s.subnet(7)}, Names: []string{"0", "1", "2"}}}
	n.resync(s)
	n.add(fsm.AppendTick(nil, 1), nil)
	s.leases = s.leases[:20]
	n.resync(s)
	for range 3 {
		n.add(fsm.AppendTick(nil, 4096), nil)
		n.clock += 700_000
	}
}

// manyResyncs exhausts the generations of a source, and its room for agents.
func (n *network) manyResyncs() {
	n.addServers(false, 2, 0)
	shared := n.lease(n.servers[0], 1000, 1000)
	shared.Valid = binding.Infinity
	for _, s := range n.servers {
		n.send(s, n.upsert(s, shared))
	}
	for i := range 270 {
		s := pick(n, n.servers...)
		if i%15 == 0 {
			s.look.Agent = fmt.Sprint("agent", n.epochs)
			n.newSession(s, agentEpoch)
		}
		s.links = nil
		n.beginResync(s)
		n.send(s, n.upsert(s, n.lease(s, i, i)))
	}
}

// manyLinks retires more than one entry removes.
func (n *network) manyLinks() {
	n.addServers(true, 1, 1)
	s := n.servers[0]
	for i := range 14 {
		l := n.link(s, i)
		l.Label += "-large"
		for name := range 700 {
			l.Names = append(l.Names, fmt.Sprint(i, "-", name))
		}
		n.send(s, fsm.Change{Event: binding.DefineLink, Link: l})
	}
	n.resync(s)
	for range 5 {
		n.grant(s)
	}
}

// manyContests fills the list of contests and the table of conflicts.
func (n *network) manyContests() {
	n.addServers(true, 2, 1)
	for i, s := range n.servers {
		var changes []fsm.Change
		for address := range 2100 {
			b := n.lease(s, address, 3*address+i)
			b.Valid = 600
			changes = append(changes, n.upsert(s, b))
		}
		n.send(s, changes...)
		n.clock += 3000
		for range 4 {
			n.grant(s)
			n.end(s)
		}
	}
}
