package fsm

import (
	"bytes"
	"flag"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// update writes the files of testdata anew. That is right only while the version that they belong to was not released: after
// that a new format has a new version, and files of its own beside these.
var update = flag.Bool("update", false, "write golden files anew")

// goldenLog has every type of entry of version 1, and every event.
func goldenLog(t testing.TB) map[string]*raft.Log {
	b := newLog(t)
	s := Session{Source: "kea", Epoch: 0x0123456789abcdef}
	next := func() Session { s.Sequence++; return s }
	pd := upsert(3)
	pd.Binding.Kind, pd.Binding.Prefix = binding.PD, binding.Key{Prefix: address(0x30000), Delegated: true}.Prefix
	pd.AgeMS = -250
	ta := upsert(4)
	ta.Binding.Kind, ta.Binding.Chain, ta.Binding.LinkName, ta.Binding.Options = binding.TA, nil, nil, nil
	ta.Binding.Valid, ta.Binding.Preferred = binding.Infinity, binding.Infinity
	blanked := release(1)
	blanked.Reason, blanked.Binding.DUID, blanked.Binding.IAID = binding.Declined, nil, 0
	entries := map[string]*raft.Log{
		"1-settings": b.settings(testSettings),
		"2-changes":  b.changes(next(), defineLink("lan", "2001:db8:a::/48", "7", "8"), upsert(1), upsert(2), upsert(5), pd, ta),
	}
	b.clock += 1500
	entries["3-resync-begin"] = b.begin(next(), true)
	entries["4-changes"] = b.changes(next(), upsert(2), release(4), blanked, defineLink("dmz", "2001:db8:d::/64"),
		Change{Change: binding.Change{Event: binding.RemoveLink, Link: &binding.Link{Label: "dmz"}}})
	entries["5-resync-end"] = b.end(next())
	entries["6-tick"] = b.tick(1)
	return entries
}

var goldenNames = []string{"1-settings", "2-changes", "3-resync-begin", "4-changes", "5-resync-end", "6-tick"}

func golden(t *testing.T, version, name string, now []byte) []byte {
	t.Helper()
	path := filepath.Join("testdata", version, name)
	if *update {
		errtest.Must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		errtest.Must(t, os.WriteFile(path, now, 0o644))
	}
	b, err := os.ReadFile(path)
	errtest.Must(t, err)
	return b
}

func TestGoldenEntriesAndSnapshot(t *testing.T) {
	now := goldenLog(t)
	f := newFSM(t)
	for i, name := range goldenNames {
		data := golden(t, "v1", name+".entry", now[name].Data)
		if !bytes.Equal(data, now[name].Data) {
			t.Errorf("%s is written differently now:\n%x\nversion 1 is\n%x", name, now[name].Data, data)
		}
		if r := apply(t, f, &raft.Log{Index: uint64(i + 1), Term: 3, Type: raft.LogCommand, Data: data}); outcome(r) != "applied" {
			t.Errorf("%s: %s", name, outcome(r))
		}
	}
	if n := len(live(f)); n != 2 {
		t.Errorf("%d bindings in force, want the one that was stated again and one that is yet to be swept", n)
	}
	snapshot := golden(t, "v1", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, snapshot) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, snapshot))
	}
	g := restore(t, snapshot)
	if diff := cmp.Diff(f.Sources(), g.Sources()); diff != "" {
		t.Errorf("sources (-replayed +restored):\n%s", diff)
	}
	if diff := cmp.Diff(testSettings, g.Settings()); diff != "" {
		t.Errorf("settings (-want +restored):\n%s", diff)
	}
	v, w := f.View(), g.View()
	defer v.Release()
	defer w.Release()
	if v.Hash() != w.Hash() {
		t.Error("state hashes differ")
	}
	// What was under way goes on.
	for _, m := range []*FSM{f, g} {
		b := newLog(t)
		b.logs = make([]*raft.Log, len(goldenNames))
		b.clock += 2000
		for range 3 {
			apply(t, m, b.tick(100))
		}
		wantLive(t, m, 2)
	}
}

// TestGoldenOfLevel2 goes on from the snapshot of version 1 with what came with level 2.
func TestGoldenOfLevel2(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v1", "snapshot"))
	errtest.Must(t, err)
	f := restore(t, old)
	if f.Level() != FirstLevel || !bytes.Equal(snapshotOf(t, f), old) {
		t.Errorf("level %d after a snapshot of version 1, want %d and the same octets again", f.Level(), FirstLevel)
	}
	b := newLog(t)
	b.clock += 3000
	b.logs = make([]*raft.Log, len(goldenNames))
	level := b.add(AppendLevel(nil, 2), nil)
	level.Data = golden(t, "v2", "7-level.entry", level.Data)
	apply(t, f, level)
	mark, _ := f.Checkpoint()
	checkpoint := b.add(AppendCheckpoint(nil, mark), nil)
	stored := golden(t, "v2", "8-checkpoint.entry", checkpoint.Data)
	if !bytes.Equal(stored, checkpoint.Data) {
		t.Errorf("the checkpoint is written differently now:\n%x\nlevel 2 is\n%x", checkpoint.Data, stored)
	}
	checkpoint.Data = stored
	apply(t, f, checkpoint)
	apply(t, f, b.tick(0))
	want := golden(t, "v2", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	g := restore(t, want)
	if c, _ := g.Checkpoint(); c.Index != 8 || g.Level() != 2 || g.chain != f.chain || g.chain == c.Hash {
		t.Errorf("checkpoint %v, level %d, rolling hash %x after a restore, %x before", c, g.Level(), g.chain, f.chain)
	}
}

// TestGoldenOfLevel3 goes on from the snapshot of level 2 with what came with level 3.
func TestGoldenOfLevel3(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v2", "snapshot"))
	errtest.Must(t, err)
	f := restore(t, old)
	if f.Level() != level.Hashes || !bytes.Equal(snapshotOf(t, f), old) {
		t.Errorf("level %d after a snapshot of level 2, want the same octets again", f.Level())
	}
	b := newLog(t)
	b.clock += 4000
	b.logs = make([]*raft.Log, f.Applied())
	level := b.add(AppendLevel(nil, 3), nil)
	level.Data = golden(t, "v3", "10-level.entry", level.Data)
	apply(t, f, level)
	b.clock += 3600_000
	if r := apply(t, f, b.tick(100)); r.Counts.Expired+r.Counts.Swept == 0 {
		t.Errorf("nothing ends: %+v", r.Counts)
	}
	want := golden(t, "v3", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	if g := restore(t, want); g.Level() != 3 || !bytes.Equal(snapshotOf(t, g), want) {
		t.Errorf("level %d after a restore, want 3 and the same octets again", g.Level())
	}
}

// TestGoldenOfLevel4 goes on from the snapshot of level 3 with what came with level 4: what a sweep has ended, another source
// states again.
func TestGoldenOfLevel4(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v3", "snapshot"))
	errtest.Must(t, err)
	f := restore(t, old)
	if f.Level() != level.LastTransactions || !bytes.Equal(snapshotOf(t, f), old) {
		t.Errorf("level %d after a snapshot of level 3, want the same octets again", f.Level())
	}
	b := newLog(t)
	b.clock += 3700_000
	b.logs = make([]*raft.Log, f.Applied())
	level := b.add(AppendLevel(nil, 4), nil)
	level.Data = golden(t, "v4", "level.entry", level.Data)
	apply(t, f, level)
	s := Session{Source: "kea", Epoch: 4}
	next := func() Session { s.Sequence++; return s }
	apply(t, f, b.changes(next(), upsert(8)))
	apply(t, f, b.begin(next(), false))
	apply(t, f, b.end(next()))
	b.clock += 1000
	if r := apply(t, f, b.tick(100)); r.Counts.Swept != 1 {
		t.Errorf("the sweep: %+v", r.Counts)
	}
	again := upsert(8)
	again.AgeMS = 60_000
	if r := apply(t, f, b.changes(Session{Source: "other", Epoch: 1, Sequence: 1}, again)); r.Counts.Changed != 1 {
		t.Errorf("what was swept, stated by another source: %+v", r.Counts)
	}
	want := golden(t, "v4", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	if g := restore(t, want); g.Level() != 4 || !bytes.Equal(snapshotOf(t, g), want) {
		t.Errorf("level %d after a restore, want 4 and the same octets again", g.Level())
	}
}

// TestGoldenOfLevel5 goes on from the snapshot of level 4 with what came with level 5: an expiry is no word of the client.
func TestGoldenOfLevel5(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v4", "snapshot"))
	errtest.Must(t, err)
	f := restore(t, old)
	if f.Level() != level.Sweeps || !bytes.Equal(snapshotOf(t, f), old) {
		t.Errorf("level %d after a snapshot of level 4, want the same octets again", f.Level())
	}
	b := newLog(t)
	b.clock += 3800_000
	b.logs = make([]*raft.Log, f.Applied())
	level := b.add(AppendLevel(nil, 5), nil)
	level.Data = golden(t, "v5", "level.entry", level.Data)
	apply(t, f, level)
	over, later := release(9), upsert(9)
	over.Reason, later.AgeMS = binding.Expired, 700
	s := Session{Source: "kea", Epoch: 5, Sequence: 1}
	if r := apply(t, f, b.changes(s, upsert(9), over)); r.Counts.Changed != 2 {
		t.Errorf("a lease and its expiry: %+v", r.Counts)
	}
	if r := apply(t, f, b.changes(Session{Source: "other", Epoch: 1, Sequence: 2}, later, over)); r.Counts.Changed != 2 {
		t.Errorf("a renewal between the two, stated by another source, and its expiry: %+v", r.Counts)
	}
	want := golden(t, "v5", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	if g := restore(t, want); g.Level() != 5 || !bytes.Equal(snapshotOf(t, g), want) {
		t.Errorf("level %d after a restore, want 5 and the same octets again", g.Level())
	}
}

// TestGoldenOfLevel6 goes on from the snapshot of level 5 with what came with level 6: links have pools of delegated prefixes, and
// what a lease proves goes before what its source says.
func TestGoldenOfLevel6(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v5", "snapshot"))
	errtest.Must(t, err)
	f := restore(t, old)
	if f.Level() != level.Expiries || !bytes.Equal(snapshotOf(t, f), old) {
		t.Errorf("level %d after a snapshot of level 5, want the same octets again", f.Level())
	}
	b := newLog(t)
	b.clock += 3900_000
	b.logs = make([]*raft.Log, f.Applied())
	level := b.add(AppendLevel(nil, 6), nil)
	level.Data = golden(t, "v6", "level.entry", level.Data)
	apply(t, f, level)
	first := defineLink("subnet 7", "2001:db8:a::/48", "7")
	first.Link.Pools, first.Link.Complete = []netip.Prefix{netip.MustParsePrefix("2001:db8:8000::/40")}, true
	links := b.changes(Session{Source: "kea", Epoch: 6, Sequence: 1}, first, upsert(9))
	stored := golden(t, "v6", "links.entry", links.Data)
	if !bytes.Equal(stored, links.Data) {
		t.Errorf("links are written differently now:\n%x\nlevel 6 is\n%x", links.Data, stored)
	}
	links.Data = stored
	apply(t, f, links)
	begin := b.add(AppendStatementBegin(nil, Session{Source: "kea", Epoch: 6, Sequence: 2}, store.Statement{Agent: "a", Memory: 7, Links: true}))
	begin.Data = golden(t, "v6", "begin.entry", begin.Data)
	apply(t, f, begin)
	forget := b.add(AppendForget(nil, "other", store.Forget{Missing: true, Agent: "b"}))
	forget.Data = golden(t, "v6", "forget.entry", forget.Data)
	apply(t, f, forget)
	apply(t, f, b.changes(Session{Source: "kea", Epoch: 6, Sequence: 3}, defineLink("subnet 7", "2001:db8:b::/48", "7")))
	want := golden(t, "v6", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	if g := restore(t, want); g.Level() != 6 || !bytes.Equal(snapshotOf(t, g), want) {
		t.Errorf("level %d after a restore, want 6 and the same octets again", g.Level())
	}
	end := b.add(AppendStatementEnd(nil, Session{Source: "kea", Epoch: 6, Sequence: 4}, 0x01234567))
	if stored := golden(t, "v6", "end.entry", end.Data); !bytes.Equal(stored, end.Data) {
		t.Errorf("the end of a statement is written differently now:\n%x\nlevel 6 is\n%x", end.Data, stored)
	}
	if r := apply(t, f, end); r.Superseded {
		t.Error("the statement was not under way")
	}
}

// TestGoldenOfLevel7 goes on from the snapshot of level 6 with what came with level 7: a second reporter, an end that is kept for its relays, and
// links under review.
func TestGoldenOfLevel7(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v6", "snapshot"))
	errtest.Must(t, err)
	f := restore(t, old)
	if f.Level() != level.Sessions || !bytes.Equal(snapshotOf(t, f), old) {
		t.Errorf("level %d after a snapshot of level 6, want the same octets again", f.Level())
	}
	b := newLog(t)
	b.clock += 4000_000
	b.logs = make([]*raft.Log, f.Applied())
	apply(t, f, b.add(AppendLevel(nil, 7), nil))
	apply(t, f, b.changes(Session{Source: "west", Epoch: 7, Sequence: 1}, upsert(10), upsert(11), release(11)))
	apply(t, f, b.changes(Session{Source: "east", Epoch: 7, Sequence: 1}, upsert(10)))
	want := golden(t, "v7", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	g := restore(t, want)
	if g.Level() != 7 || !bytes.Equal(snapshotOf(t, g), want) {
		t.Errorf("level %d after a restore, want 7 and the same octets again", g.Level())
	}
	apply(t, g, b.add(AppendForget(nil, "west", store.Forget{})))
	if apply(t, g, b.tick(100)); g.Passed("west").Sources != 1 {
		t.Errorf("passed: %+v, want the lease that both have", g.Passed("west"))
	}
}
