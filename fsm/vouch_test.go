package fsm

import (
	"bytes"
	"errors"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func address4(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }

// lease4 is the report of the address n, which was granted at the time at.
func lease4(n int, valid uint32, at, now binding.Time) Change {
	l := binding.Lease4{Address: address4(n), HardwareType: 1, HardwareAddress: []byte{2, 0, 0, 0, 0, byte(n)}, ClientID: []byte("id"),
		HostName: []byte("cpe"), RelayAgentInfo: []byte{1, 2, 'e', '1', 2, 1, byte(n)}}
	c := Change{AgeMS: int64(now - at), Change: binding.Change{Event: binding.Upsert, Binding: binding.Binding{Valid: valid, Stamp: uint32(at / 1000), LinkName: []byte("1")}}}
	l.Fill(&c.Binding, nil)
	return c
}

func subnet4() Change {
	return Change{Change: binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: "1", Names: []string{"1"}, Relays: []netip.Addr{address4(1)},
		Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, Pools: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/25")}}}}
}

// unassigned reports whether a node would answer DHCPLEASEUNASSIGNED.
func unassigned(f *FSM, a netip.Addr, now binding.Time) bool {
	v := f.View()
	defer v.Release()
	var c binding.Client
	if key, _, ok := v.FindAddress(a); ok && v.Select(binding.Query{By: binding.ByAddress, Key: key}).Next(&c) {
		if e := c.Entries[0]; binding.Remaining(e.Valid, e.LastTransaction, now) > 0 {
			return false
		}
	}
	return v.Vacancy(a, now) == binding.Free
}

// TestGoldenOfLevel9 goes on from the snapshot of level 8 with what came with level 9: IPv4.
func TestGoldenOfLevel9(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v8", "snapshot"))
	errtest.Must(t, err)
	f := restore(t, old)
	if f.Level() != level.Documents || !bytes.Equal(snapshotOf(t, f), old) {
		t.Errorf("level %d after a snapshot of level 8, want the same octets again", f.Level())
	}
	b := newLog(t)
	b.clock, b.logs = f.Clock()+1000, make([]*raft.Log, f.Applied())
	apply(t, f, b.add(AppendLevel(nil, 9), nil))
	number := uint16(len(f.store.Load().Sources()) + 1)
	for _, e := range []struct {
		name string
		log  *raft.Log
	}{
		{"begin.entry", b.add(AppendStatementBegin(nil, Session{"kea4", 7, 1}, store.Statement{Agent: "a", Memory: 5, Links: true, IPv4: true}))},
		{"changes.entry", b.changes(Session{"kea4", 7, 2}, subnet4(), lease4(7, 3600, b.clock-2000, b.clock))},
		{"end.entry", b.add(AppendStatementEndWith(nil, Session{"kea4", 7, 3}, store.StatementEnd{Now: 17, Dated: true, DataAge: 2}))},
		{"vouch.entry", b.add(AppendVouch(nil, []uint16{300, number}), nil)},
	} {
		if stored := golden(t, "v9", e.name, e.log.Data); !bytes.Equal(stored, e.log.Data) {
			t.Errorf("%s is written differently now:\n%x\nlevel 9 is\n%x", e.name, e.log.Data, stored)
		}
		apply(t, f, e.log)
	}
	want := golden(t, "v9", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	if f = restore(t, want); !bytes.Equal(snapshotOf(t, f), want) || unassigned(f, address4(7), b.clock) || !unassigned(f, address4(8), b.clock) {
		t.Errorf("the restored state differs: want %v in use and %v free", address4(7), address4(8))
	}
	for _, payload := range [][]byte{{0x80}, {2, 1}, {0x80, 0x80, 4}} {
		if err := f.applyVouch(opened{payload: payload}, &Result{}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("payload %x: %v", payload, err)
		}
	}
}

// network4 is a model of a DHCPv4 server with its clients, its agent and the leader, around a real state machine. The leader vouches as package
// ingest does.
type network4 struct {
	t    *rapid.T
	f    *FSM
	log  *builder
	term uint64

	used   map[int]binding.Time // by address: when its client last got it
	file   map[int]binding.Time // the same, as far as the server has it
	oldest binding.Time         // transaction in the server's file; 0: it is empty

	running, quorum bool
	session         Session
	stated          bool            // whether the agent has stated everything since it started, or the file was lost
	waiting         []func() Change // what the agent has read, and the cluster has not acknowledged
}

// modelValid is the lease time in a network4, in seconds.
const modelValid = 60

func (n *network4) propose(entry []byte, err error) {
	l := n.log.add(entry, err)
	l.Term = n.term
	apply(n.t, n.f, l)
	n.check()
}

func (n *network4) next() Session {
	n.session.Sequence++
	return n.session
}

// check is the property. A lease counts from the instant at which its agent can have reported it.
func (n *network4) check() {
	for a, at := range n.used {
		if at < n.log.clock && n.log.clock < at+(modelValid-1)*1000 && n.quorum && unassigned(n.f, address4(a), n.log.clock) {
			n.t.Fatalf("UNASSIGNED for %v, which its client got %v ago", address4(a), n.log.clock.Sub(at))
		}
	}
}

// feed lets the agent catch up, if it can, and the leader vouch.
func (n *network4) feed() {
	if !n.quorum {
		return
	}
	if !n.running {
		n.propose(AppendVouch(nil, nil), nil)
		return
	}
	for _, c := range n.waiting {
		n.propose(AppendChanges(nil, n.next(), []Change{c()}))
	}
	if n.waiting = nil; !n.stated {
		n.stated = true
		begin := store.Statement{Agent: "a", Memory: uint64(len(n.log.logs)), Links: true, IPv4: true}
		for range rapid.IntRange(1, 2).Draw(n.t, "begins") { // the first may break off
			n.propose(AppendStatementBegin(nil, n.next(), begin))
			n.log.clock++
		}
		changes, end := []Change{subnet4()}, store.StatementEnd{Dated: true}
		for _, a := range slices.Sorted(maps.Keys(n.file)) {
			if at := n.file[a]; n.log.clock < at+modelValid*1000 {
				changes = append(changes, lease4(a, modelValid, at, n.log.clock))
			}
		}
		if n.oldest != 0 {
			end.DataAge = uint32((n.log.clock - n.oldest) / 1000)
		}
		n.propose(AppendChanges(nil, n.next(), changes))
		n.propose(AppendStatementEndWith(nil, n.next(), end))
	}
	n.propose(AppendVouch(nil, []uint16{1}), nil)
}

func (n *network4) grant(a int) {
	at := n.log.clock
	if n.used[a], n.file[a] = at, at; n.oldest == 0 {
		n.oldest = at
	}
	if n.running {
		n.waiting = append(n.waiting, func() Change { return lease4(a, modelValid, at, n.log.clock) })
	}
}

func (n *network4) wait(seconds int) {
	for range seconds {
		if n.log.clock += 1000; n.quorum {
			n.propose(AppendTick(nil, 100), nil)
		}
		n.feed()
	}
}

func (n *network4) step() {
	switch rapid.SampledFrom([]string{"grant", "grant", "wait", "agent", "file", "quorum", "restore"}).Draw(n.t, "step") {
	case "grant":
		n.grant(rapid.IntRange(2, 6).Draw(n.t, "address"))
	case "wait":
		n.wait(rapid.SampledFrom([]int{1, 3, 20, 70}).Draw(n.t, "seconds"))
	case "agent":
		n.running, n.stated, n.waiting = !n.running, false, nil
		n.session = Session{Source: "kea4", Epoch: n.session.Epoch + 1}
	case "file":
		n.file, n.oldest, n.stated = map[int]binding.Time{}, 0, false
	case "quorum":
		if n.quorum = !n.quorum; n.quorum {
			n.term++
			n.propose(AppendTick(nil, 100), nil) // before the agent has connected
		}
	case "restore":
		n.f = restore(n.t, snapshotOf(n.t, n.f))
	}
	n.feed()
	n.wait(1)
}

// TestNoHistoryMakesAUsedAddressUnassigned stops the agent, loses the lease file and loses the quorum in any order, while clients get leases.
func TestNoHistoryMakesAUsedAddressUnassigned(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := &network4{t: t, f: newFSM(t), log: newLog(t), term: 1, used: map[int]binding.Time{}, file: map[int]binding.Time{},
			running: true, quorum: true, session: Session{Source: "kea4", Epoch: 1}}
		n.propose(AppendLevel(nil, IPv4Level), nil)
		n.grant(2) // the cluster must have seen how long the leases of this server last
		n.feed()
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			n.step()
		}
		if !n.running {
			n.session, n.stated = Session{Source: "kea4", Epoch: n.session.Epoch + 1}, false
		}
		n.running, n.quorum, n.term = true, true, n.term+1
		n.propose(AppendTick(nil, 100), nil)
		if n.wait(modelValid + 2); !unassigned(n.f, address4(2), n.log.clock) {
			t.Fatalf("the doubt has not ended one lease time after the last fault")
		}
	})
}
