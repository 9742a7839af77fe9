package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/internal/test/errtest"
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

// eachPacking runs a test with the compression of each format level.
func eachPacking(t *testing.T, test func(t *testing.T, pack func(dst, entry []byte) []byte)) {
	for _, l := range []uint32{level.Floor, level.Max} {
		t.Run(fmt.Sprint("level ", l), func(t *testing.T) {
			var p Packer
			test(t, func(dst, entry []byte) []byte { return p.Append(dst, entry, level.At(l)) })
		})
	}
}

func TestPackedEntryIsShorterAndDoesTheSame(t *testing.T) {
	eachPacking(t, func(t *testing.T, pack func(dst, entry []byte) []byte) {
		for _, n := range []int{10, 100, MaxChanges} {
			plain := leaseEntry(t, n)
			packed := pack([]byte("before"), plain)
			if string(packed[:6]) != "before" || 2*len(packed) > len(plain) {
				t.Errorf("%d octets are packed into %d", len(plain), len(packed))
			}
			sameAs(t, plain, reseal(packed[6:]))
		}
	})
}

// A later release may compress entries differently, but it must still read these stored entries.
func TestStoredPackedEntries(t *testing.T) {
	for _, file := range []string{"v6/packed.entry", "v15/packed.entry"} {
		sameAs(t, leaseEntry(t, 100), stored(t, file))
	}
}

func TestNodesOfTheFloorGetS2(t *testing.T) {
	if packed := new(Packer).Append(nil, leaseEntry(t, 100), level.At(level.Floor)); packed[offFlags] != flagS2 {
		t.Errorf("flags %x, want %x", packed[offFlags], flagS2)
	}
}

func TestWhatDoesNotBecomeShorterStays(t *testing.T) {
	eachPacking(t, func(t *testing.T, pack func(dst, entry []byte) []byte) {
		if tick := newLog(t).tick(10).Data; !bytes.Equal(pack(nil, tick), tick) {
			t.Errorf("%x is packed as %x", tick, pack(nil, tick))
		}
	})
}

// unsizedFrame returns a Zstandard frame with n octets of content. The frame's header declares no content size and only a small window, so a reader can
// find the size only by decoding the frame.
func unsizedFrame(t *testing.T, n int) []byte {
	var frame bytes.Buffer
	z, err := zstd.NewWriter(&frame, zstd.WithWindowSize(zstd.MinWindowSize))
	errtest.Must(t, err)
	_, err = z.Write(make([]byte, n))
	errtest.Must(t, errors.Join(err, z.Close()))
	var h zstd.Header
	if err := h.Decode(frame.Bytes()); err != nil || h.HasFCS {
		t.Fatalf("header %+v, %v", h, err)
	}
	return frame.Bytes()
}

func TestDamagedPackedEntry(t *testing.T) {
	eachPacking(t, func(t *testing.T, pack func(dst, entry []byte) []byte) {
		packed := pack(nil, leaseEntry(t, 20))
		header := slices.Clip(packed[:entryHeader])
		damaged := map[string][]byte{
			"octets behind":    append(bytes.Clone(packed), 0),
			"more than can be": pack(nil, append(appendEntryHeader(nil, TypeChanges), make([]byte, maxPayload+1)...)),
			"all of memory":    binary.AppendUvarint(header, 1<<32-1),
			"both flags":       slices.Concat(header[:offFlags], []byte{flagS2 | flagZstd}, packed[offFlags+1:]),
		}
		if packed[offFlags] == flagZstd {
			damaged["all of memory"] = append(header, unsizedFrame(t, maxPayload+1)...)
			if _, err := new(unpacker).open(reseal(append(header, unsizedFrame(t, maxPayload)...))); err != nil {
				t.Errorf("the largest entry, without its size: %v", err)
			}
		}
		for n := entryHeader; n < len(packed); n++ {
			damaged[fmt.Sprint("the first ", n, " octets")] = bytes.Clone(packed[:n])
		}
		for name, entry := range damaged {
			if _, err := new(unpacker).open(reseal(entry)); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s: %v, want ErrCorrupt", name, err)
			}
		}
		if _, err := new(unpacker).open(reseal(pack(nil, append(appendEntryHeader(nil, TypeChanges), make([]byte, maxPayload)...)))); err != nil {
			t.Errorf("the largest entry: %v", err)
		}
	})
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
				other.Data[offFlags] |= flagS2
				reseal(other.Data)
			}
			packed.Apply(&other)
			if used = used || packed.unpacker.room[0] != 0; overwrite {
				clear(packed.unpacker.room[:len(l.Data)])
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
