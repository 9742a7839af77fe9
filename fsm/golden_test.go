package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// The folders testdata/v1 to v11 hold the log entries and snapshots that each format level has written. These files are never regenerated.

func address4(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }

// lease4 returns a change that reports a lease of address4(n). The parameter "at" is the time at which the lease was granted.
func lease4(n int, valid uint32, at, now binding.Time) Change {
	l := binding.Lease4{Address: address4(n), HardwareType: 1, HardwareAddress: []byte{2, 0, 0, 0, 0, byte(n)}, ClientID: []byte("id"),
		HostName: []byte("cpe"), RelayAgentInfo: []byte{1, 2, 'e', '1', 2, 1, byte(n)}}
	c := Change{AgeMS: int64(now - at), Event: binding.Upsert, Binding: binding.Binding{Valid: valid, Stamp: uint32(at / 1000), LinkName: []byte("1")}}
	l.Fill(&c.Binding, nil)
	return c
}

func subnet4() Change {
	return Change{Event: binding.DefineLink, Link: &binding.Link{Label: "1", Names: []string{"1"}, Relays: []netip.Addr{address4(1)},
		Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, Pools: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/25")}}}
}

// goldenLog returns log entries of format level 1, by the name of their stored file. Together they contain every kind of binding.Event.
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
	next() // skip the sequence number of the resync-begin entry. That entry is left out, because the current encoding has more fields than the stored one
	entries["4-changes"] = b.changes(next(), upsert(2), release(4), blanked, defineLink("dmz", "2001:db8:d::/64"),
		Change{Event: binding.RemoveLink, Link: &binding.Link{Label: "dmz"}})
	entries["6-tick"] = b.tick(1)
	return entries
}

func stored(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	errtest.Must(t, err)
	return b
}

func TestEntriesAreWrittenAsStored(t *testing.T) {
	b := newLog(t)
	entries := map[string]*raft.Log{}
	for name, l := range goldenLog(t) {
		entries["v1/"+name] = l
	}
	pooled := defineLink("subnet 7", "2001:db8:a::/48", "7")
	pooled.Link.Pools, pooled.Link.Complete = []netip.Prefix{netip.MustParsePrefix("2001:db8:8000::/40")}, true
	at := func(name string) binding.Time {
		return binding.Time(binary.BigEndian.Uint64(stored(t, name)[offClock:]))
	}
	complete := func(records ...proof.Record) *raft.Log {
		entry, _ := AppendComplete(nil, 100, records)
		return b.add(entry, nil)
	}
	t9, t10, t11 := at("v9/changes.entry"), at("v10/complete.entry"), at("v11/complete.entry")
	maps.Copy(entries, map[string]*raft.Log{
		"v6/level":    b.add(AppendLevel(nil, 6), nil),
		"v6/links":    b.changes(Session{"kea", 6, 1}, pooled, upsert(9)),
		"v6/begin":    b.add(AppendStatementBegin(nil, Session{"kea", 6, 2}, store.Statement{Agent: "a", Memory: 7, Links: true})),
		"v6/forget":   b.add(AppendForget(nil, "other", store.Forget{Missing: true, Agent: "b"})),
		"v6/end":      b.add(AppendStatementEnd(nil, Session{"kea", 6, 4}, store.StatementEnd{Now: 0x01234567})),
		"v8/document": b.add(AppendDocument(nil, DocumentRevocations, Document{Version: 1, Author: "operator alice", Data: []byte("rules")})),
		"v9/begin":    b.add(AppendStatementBegin(nil, Session{"kea4", 7, 1}, store.Statement{Agent: "a", Memory: 5, Links: true, IPv4: true})),
		"v9/changes":  b.changes(Session{"kea4", 7, 2}, subnet4(), lease4(7, 3600, t9-2000, t9)),
		"v9/end":      b.add(AppendStatementEnd(nil, Session{"kea4", 7, 3}, store.StatementEnd{Now: 17, Dated: true, DataAge: 2})),
		"v10/begin":   b.add(AppendStatementBegin(nil, Session{"kea4", 0x8fffe, 1}, store.Statement{Agent: "a", Links: true, IPv4: true, Copy: true})),
		"v10/grace":   b.add(AppendGrace(nil, time.Hour)),
		"v10/complete": complete(proof.Record{Source: 5, Agent: "a", Complete: t10 - 30_000, Partner: proof.Shared, Polls: true, Sole: true, Runs: true,
			LeftOut: []netip.Prefix{netip.MustParsePrefix("192.0.2.9/32")}}),
		"v11/begin":       b.add(AppendStatementBegin(nil, Session{"kea4", 0xffffe, 1}, store.Statement{Agent: "one", Host: "a", IPv4: true})),
		"v11/maintenance": b.add(AppendForget(nil, "kea4", store.Forget{Agent: "b", Maintenance: true})),
		"v11/complete": complete(proof.Record{Source: 5, Agent: "one", Complete: t11, Partner: proof.Updated, Runs: true, Replaces: "d", Contact: t11 - 9},
			proof.Record{Source: 5, Agent: "c", Complete: t11, Partner: proof.Shared, Runs: true, Database: 7}),
	})
	for name, l := range entries {
		Seal(l.Data, at(name+".entry"))
		if want := stored(t, name+".entry"); !bytes.Equal(l.Data, want) {
			t.Errorf("%s is written as\n%x\nwant\n%x", name, l.Data, want)
		}
	}
}

// An entry that lacks its last octet must stop the node, and not be applied in part.
func TestStoredEntriesAreReadOnlyWhole(t *testing.T) {
	files, err := filepath.Glob("testdata/v*/*.entry")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d files: %v", len(files), err)
	}
	for _, file := range files {
		e, err := new(unpacker).open(stored(t, strings.TrimPrefix(file, "testdata/")))
		errtest.Must(t, err)
		f := newAtFloor(Config{Diverged: func(error) {}})
		if err := f.applyEntry(e, &Result{Index: 100}); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		e.payload = e.payload[:len(e.payload)-1]
		if err := f.applyEntry(e, &Result{Index: 101}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s without its last octet: %v", file, err)
		}
	}
}
