package fsm

import (
	"bytes"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestGoldenOfLevel10 goes on from the snapshot of level 9 with what came with level 10: proofs, and overdue leases.
func TestGoldenOfLevel10(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v9", "snapshot"))
	errtest.Must(t, err)
	f := restore(t, old)
	b := newLog(t)
	b.clock, b.logs = f.Clock()+1000, make([]*raft.Log, f.Applied())
	apply(t, f, b.add(AppendLevel(nil, ProofLevel), nil))
	const agent = 0x8fffe
	record := proof.Record{Source: uint16(len(f.store.Load().Sources())), Agent: "a", Complete: b.clock - 30_000, Partner: proof.Shared, Polls: true, Sole: true, Runs: true,
		LeftOut: []netip.Prefix{netip.MustParsePrefix("192.0.2.9/32")}}
	complete, _ := AppendComplete(nil, 100, []proof.Record{record})
	for _, e := range []struct {
		name string
		log  *raft.Log
	}{
		{"begin.entry", b.add(AppendStatementBegin(nil, Session{"kea4", agent, 1}, store.Statement{Agent: "a", Links: true, IPv4: true, Copy: true}))},
		{"changes.entry", b.changes(Session{"kea4", agent, 2}, subnet4(), lease4(8, 10, b.clock-20_000, b.clock))},
		{"grace.entry", b.add(AppendGrace(nil, time.Hour))},
		{"complete.entry", b.add(complete, nil)},
	} {
		if stored := golden(t, "v10", e.name, e.log.Data); !bytes.Equal(stored, e.log.Data) {
			t.Errorf("%s is written differently now:\n%x\nlevel 10 is\n%x", e.name, e.log.Data, stored)
		}
		apply(t, f, e.log)
	}
	want := golden(t, "v10", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	v := restore(t, want).View()
	defer v.Release()
	if s, _ := v.Completeness("kea4"); s.Overdue != 1 || s.Complete != record.Complete || len(s.Agents[0].LeftOut) != 1 || v.Grace() != time.Hour {
		t.Errorf("the restored state has a grace time of %v and %+v", v.Grace(), s)
	}
	payload := complete[entryHeader:]
	for n := range payload {
		if err := f.applyComplete(opened{payload: payload[:n]}, &Result{}); errors.Is(err, ErrCorrupt) == (n == 1) { // the limit alone is an entry
			t.Errorf("%d of %d octets: %v", n, len(payload), err)
		}
	}
}

func TestRecordsThatDoNotFitAreLeftForTheNextEntry(t *testing.T) {
	records := make([]proof.Record, 2000)
	for i := range records {
		records[i] = proof.Record{Source: 1, Agent: strings.Repeat("a", MaxSource)}
	}
	if entry, rest := AppendComplete(nil, 0, records); len(entry) > MaxEntry || len(rest) == 0 || len(rest) == len(records) {
		t.Errorf("an entry of %d octets leaves %d of %d records", len(entry), len(rest), len(records))
	}
}

// TestGoldenOfLevel11 goes on from the snapshot of level 10 with what came with level 11: servers' names, claims and maintenance.
func TestGoldenOfLevel11(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v10", "snapshot"))
	errtest.Must(t, err)
	f, before := restore(t, old), restore(t, old)
	b := newLog(t)
	b.clock, b.logs = f.Clock()+1000, make([]*raft.Log, f.Applied())
	apply(t, f, b.add(AppendLevel(nil, PairLevel), nil))
	for i, name := range []string{"a", "b", "c"} {
		epoch := uint64(i+9)<<16 | 0xfffe
		apply(t, f, b.add(AppendStatementBegin(nil, Session{"kea4", epoch, 1}, store.Statement{Agent: name, IPv4: true})))
		apply(t, f, b.changes(Session{"kea4", epoch, 2}, lease4(9, 1000, b.clock, b.clock)))
	}
	source := uint16(len(f.store.Load().Sources()))
	complete, _ := AppendComplete(nil, 100, []proof.Record{{Source: source, Agent: "one", Complete: b.clock, Partner: proof.Updated, Runs: true, Replaces: "d", Contact: b.clock - 9},
		{Source: source, Agent: "c", Complete: b.clock, Partner: proof.Shared, Runs: true, Database: 7}})
	for _, e := range []struct {
		name string
		log  *raft.Log
	}{
		{"begin.entry", b.add(AppendStatementBegin(nil, Session{"kea4", 0xffffe, 1}, store.Statement{Agent: "one", Host: "a", IPv4: true}))},
		{"complete.entry", b.add(complete, nil)},
		{"maintenance.entry", b.add(AppendForget(nil, "kea4", store.Forget{Agent: "b", Maintenance: true}))},
	} {
		if stored := golden(t, "v11", e.name, e.log.Data); !bytes.Equal(stored, e.log.Data) {
			t.Errorf("%s is written differently now:\n%x\nlevel 11 is\n%x", e.name, e.log.Data, stored)
		}
		entry, err := open(e.log.Data, nil)
		errtest.Must(t, err)
		if err := before.applyEntry(entry, &Result{}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s at level 10: %v", e.name, err)
		}
		entry.payload = entry.payload[:len(entry.payload)-1]
		if err := f.applyEntry(entry, &Result{}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s without its last octet: %v", e.name, err)
		}
		apply(t, f, e.log)
	}
	want := golden(t, "v11", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	v := restore(t, want).View()
	defer v.Release()
	s, _ := v.Completeness("kea4")
	if a := s.Agents; len(a) != 3 || a[0].Maintenance == 0 || a[1].Database != 7 || a[2].Host != "a" || a[2].Partner != proof.Updated {
		t.Errorf("the restored state has the agents %+v", a)
	}
}

// TestGoldenOfLevel15 has what came with level 15: the state of a watch, and the endless grace time.
func TestGoldenOfLevel15(t *testing.T) {
	for set, want := range map[time.Duration]time.Duration{24 * time.Hour: store.EndlessGrace, time.Hour: time.Hour, 0: 0} {
		f, b := New(Config{}), newLog(t)
		apply(t, f, b.add(AppendLevel(nil, 14), nil))
		apply(t, f, b.add(AppendGrace(nil, set)))
		apply(t, f, b.add(AppendLevel(nil, 15), nil))
		v := restore(t, snapshotOf(t, f)).View()
		if v.Release(); v.Grace() != want {
			t.Errorf("a grace time of %v becomes %v", set, v.Grace())
		}
		apply(t, f, b.add(AppendGrace(nil, 24*time.Hour)))
		v = restore(t, snapshotOf(t, f)).View()
		if v.Release(); v.Grace() != 24*time.Hour {
			t.Errorf("24 hours that are set at level 15 become %v", v.Grace())
		}
	}
	record := proof.Record{Source: 1, Agent: "a", Watch: proof.Starting, Unwritten: 0x8fffe}
	entry, _ := AppendComplete(nil, 0, []proof.Record{record})
	payload := entry[entryHeader+1:]
	if want := "\x01\x01a\x00\x80\x00\x01\xfe\xff\x23"; string(payload) != want {
		t.Errorf("the record is written as %x, want %x", payload, want)
	}
	for level, isValid := range map[uint32]bool{14: false, 15: true} {
		c := newCursor(payload)
		if got := c.record(SwitchesAt(level)); (c.err() == nil) != isValid || isValid && !reflect.DeepEqual(got, record) {
			t.Errorf("level %d reads %+v: %v", level, got, c.err())
		}
	}
}
