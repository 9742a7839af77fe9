package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/s2"
	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/internal/test/rapidtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// leaseEntry is a sealed log entry with so many leases.
func leaseEntry(t testingT, n int) []byte {
	changes := make([]Change, n)
	for i := range changes {
		changes[i] = upsert(i + 1)
	}
	return newLog(t).changes(Session{Source: "kea", Epoch: 1, Sequence: 1}, changes...).Data
}

// sameAs applies two entries and verifies that they do the same.
func sameAs(t *testing.T, plain, packed []byte) {
	t.Helper()
	f, g := newFSM(t), newFSM(t)
	a, b := apply(t, f, &raft.Log{Index: 1, Data: plain}), apply(t, g, &raft.Log{Index: 1, Data: packed})
	v, w := f.View(), g.View()
	defer v.Release()
	defer w.Release()
	if a != b || a.Counts.Changed == 0 || v.Hash() != w.Hash() {
		t.Errorf("the packed entry did %+v, the plain one %+v", b, a)
	}
}

// TestPackedEntryOctets reads an entry that is packed by hand: the length, and then the payload as it is, in one literal.
func TestPackedEntryOctets(t *testing.T) {
	plain := leaseEntry(t, 2)
	payload := plain[entryHeader:]
	packed := append(bytes.Clone(plain[:entryHeader]), binary.AppendUvarint(nil, uint64(len(payload)))...)
	packed[4] = 2                                                            // flags
	packed = append(append(packed, 60<<2, byte(len(payload)-1)), payload...) // S2: a literal whose length, less 1, is the next octet
	sameAs(t, plain, reseal(packed))
}

func TestPackedEntryOfLevel6(t *testing.T) {
	plain := leaseEntry(t, 100)
	now := AppendPacked([]byte("before"), plain)
	if string(now[:6]) != "before" || 2*len(now) > len(plain) {
		t.Errorf("%d octets are packed into %d", len(plain), len(now))
	}
	sameAs(t, plain, reseal(now[6:]))
	// Another release may pack otherwise, but must read this.
	sameAs(t, plain, stored(t, "v6/packed.entry"))
}

func TestWhatDoesNotBecomeShorterStays(t *testing.T) {
	if tick := newLog(t).tick(10).Data; !bytes.Equal(AppendPacked(nil, tick), tick) {
		t.Errorf("%x is packed as %x", tick, AppendPacked(nil, tick))
	}
}

func TestDamagedPackedEntry(t *testing.T) {
	packed := AppendPacked(nil, leaseEntry(t, 20))
	for n := entryHeader; n < len(packed); n++ {
		if _, err := open(reseal(bytes.Clone(packed[:n])), nil); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("the first %d of %d octets: %v, want ErrCorrupt", n, len(packed), err)
		}
	}
	for name, payload := range map[string][]byte{
		"octets behind":    append(bytes.Clone(packed[entryHeader:]), 0),
		"more than can be": binary.AppendUvarint(nil, MaxEntry),
		"all of memory":    binary.AppendUvarint(nil, 1<<32-1),
	} {
		if _, err := open(reseal(append(bytes.Clone(packed[:entryHeader]), payload...)), nil); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v, want ErrCorrupt", name, err)
		}
	}
}

// TestStateKeepsNothingOfUnpackedEntries packs every entry of a log, and overwrites the room for unpacking after each. The state must be that of the
// plain log.
func TestStateKeepsNothingOfUnpackedEntries(t *testing.T) {
	slowtest.Skip(t)
	used := false
	rapidtest.CheckUntil(t, func() bool { return used }, func(t *rapid.T) {
		logs := drawLog(t)
		if rapid.Bool().Draw(t, "moves") {
			logs = drawMoves(t).logs
		}
		overwrite := rapid.Bool().Draw(t, "overwrite") // if not, a slice that was kept shows the next entry, and may look valid
		plain, packed := newFSM(t), newFSM(t)
		for _, l := range logs {
			plain.Apply(l)
			other := *l
			if l.Type == raft.LogCommand {
				//lint:ignore SA1019 stored logs and older nodes have S2, and its successor is another format
				other.Data = append(bytes.Clone(l.Data[:entryHeader]), s2.Encode(nil, l.Data[entryHeader:])...)
				other.Data[offFlags] |= flagPacked
				reseal(other.Data)
			}
			packed.Apply(&other)
			if used = used || packed.unpacked[0] != 0; overwrite {
				clear(packed.unpacked[:len(l.Data)])
			}
		}
		packed.chain = plain.chain // the rolling hash is of the entries' octets
		if !bytes.Equal(snapshotOf(t, plain), snapshotOf(t, packed)) || !reflect.DeepEqual(plain.Conflicts(), packed.Conflicts()) {
			t.Fatal("the states differ")
		}
	})
	if !used {
		t.Error("no entry was unpacked into the room")
	}
}
