package btree

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// spotRecord is a record without entries of about the given size, under a DUID that begins with n.
func spotRecord(n uint16, size int) record.Record {
	var c record.Encoder
	duid := binary.BigEndian.AppendUint16(nil, n)
	rec, _ := c.Encode(duid, nil)
	rec = append(bytes.Clone(rec), bytes.Repeat([]byte{byte(n)}, size)...)
	return rec
}

// FuzzPage drives a page and a sorted list of records side by side: each three octets of input are one operation.
func FuzzPage(f *testing.F) {
	f.Add([]byte{0, 1, 200, 0, 2, 255, 1, 1, 255, 2, 1, 0})
	f.Add(bytes.Repeat([]byte{0, 9, 255, 1, 9, 3, 0, 7, 250, 2, 9, 1}, 20))
	f.Fuzz(func(t *testing.T, ops []byte) {
		e := NewEpochs()
		pg := e.newPage(pageSize)
		scratch := make([]byte, largestPage)
		var want []Item
		for ; len(ops) >= 3; ops = ops[3:] {
			place, rec := uint64(ops[1]>>4), spotRecord(uint16(ops[1]), int(ops[2])*5)
			k := record.Key{Place: place, DUID: rec.DUID()}
			i := pg.lower(&k)
			found := i < len(want) && want[i].Place == place && bytes.Equal(want[i].Rec.DUID(), rec.DUID())
			room := pg.free() + pg.dead()
			switch op := ops[0] % 3; {
			case op == 0 && !found:
				if ok := pg.insert(i, place, rec, scratch); ok != (room >= len(rec)+slotSize) {
					t.Fatalf("insert of %d octets into room of %d: %v", len(rec), room, ok)
				} else if ok {
					want = slices.Insert(want, i, Item{Place: place, Rec: rec})
				}
			case op == 1 && found:
				room += len(want[i].Rec)
				if ok := pg.replace(i, rec, scratch); ok != (room >= len(rec)) {
					t.Fatalf("replacement of %d octets in room of %d: %v", len(rec), room, ok)
				} else if ok {
					want[i].Rec = rec
				}
			case op == 2 && found:
				pg.remove(i)
				want = slices.Delete(want, i, i+1)
			}
			used := pageHeader
			for j := range want {
				used += want[j].Need()
				if j >= pg.Count() || pg.Place(j) != want[j].Place || !bytes.Equal(pg.Record(j), want[j].Rec) {
					t.Fatalf("record %d is not %x", j, want[j].Rec)
				}
			}
			if pg.Count() != len(want) || pg.used() != used {
				t.Fatalf("%d records in %d octets, want %d in %d", pg.Count(), pg.used(), len(want), used)
			}
		}
	})
}

// TestTreeEqualsSortedList drives a tree of records, small and too large for a page, and a sorted list, while states of it
// are pinned and let go.
func TestTreeEqualsSortedList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		e := NewEpochs()
		tr := NewTree(&e)
		var want []Item
		type kept struct {
			pin  *Pin
			root TreeRoot
			want []Item
		}
		var pins []kept
		for range rapid.IntRange(1, 400).Draw(t, "operations") {
			switch rapid.IntRange(0, 30).Draw(t, "operation") {
			case 0:
				p := e.PinNow()
				p.Refs.Add(1)
				pins = append(pins, kept{p, TreeRoot{Root: tr.Root, Height: tr.Height}, slices.Clone(want)})
				continue
			case 1:
				if len(pins) > 0 {
					i := rapid.IntRange(0, len(pins)-1).Draw(t, "pin")
					sameItems(t, pins[i].root, pins[i].want)
					pins[i].pin.Refs.Add(-1)
					pins = slices.Delete(pins, i, i+1)
					e.Collect()
				}
				continue
			}
			n := rapid.Uint16Range(0, 600).Draw(t, "record")
			size := rapid.SampledFrom([]int{0, 10, 100, 900, 900, 900, 3000, 5000}).Draw(t, "size")
			place, rec := uint64(n/8), spotRecord(n, size)
			k := record.Key{Place: place, DUID: rec.DUID()}
			i, found := slices.BinarySearchFunc(want, n, func(it Item, n uint16) int {
				return int(binary.BigEndian.Uint16(it.Rec.DUID())) - int(n)
			})
			var p Path
			at := tr.Seek(&p, &k) && p.IsAt(p.Slot, place, rec.DUID())
			if at != found {
				t.Fatalf("record %d: found %v, want %v", n, at, found)
			}
			switch remove := rapid.Bool().Draw(t, "remove"); {
			case !found:
				tr.Insert(&p, place, rec)
				want = slices.Insert(want, i, Item{Place: place, Rec: rec})
			case remove:
				tr.Remove(&p)
				want = slices.Delete(want, i, i+1)
			default:
				tr.Replace(&p, rec)
				want[i].Rec = rec
			}
		}
		sameItems(t, TreeRoot{Root: tr.Root, Height: tr.Height}, want)
		for _, k := range pins {
			sameItems(t, k.root, k.want)
		}
		for _, it := range slices.Clone(want) {
			var p Path
			tr.Seek(&p, &record.Key{Place: it.Place, DUID: it.Rec.DUID()})
			tr.Remove(&p)
		}
		if tr.Root.N != 0 || tr.Height != 1 {
			t.Fatalf("an empty tree has %d children, height %d", tr.Root.N, tr.Height)
		}
	})
}

func sameItems(t *rapid.T, root TreeRoot, want []Item) {
	var p Path
	i := 0
	for ok := p.Seek(root.Root, root.Height, &record.Key{}) && p.Settle(); ok; ok = p.Next() {
		if i >= len(want) || p.Place() != want[i].Place || !bytes.Equal(p.Record(), want[i].Rec) {
			t.Fatalf("record %d of %d is not as it was", i, len(want))
		}
		i++
	}
	if i != len(want) {
		t.Fatalf("%d records, want %d", i, len(want))
	}
}

// TestPairsEqualSortedList does the same for a tree of pairs, which is a bag.
func TestPairsEqualSortedList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		e := NewEpochs()
		tr := NewIndex(&e)
		var want []Pair
		type kept struct {
			pin  *Pin
			root IndexRoot
			want []Pair
		}
		var pins []kept
		things := rapid.Uint32Range(1, 2000).Draw(t, "things")
		for range rapid.IntRange(1, 60).Draw(t, "rounds") {
			r := rapid.Uint64().Draw(t, "seed")
			for range 50 {
				r = r*6364136223846793005 + 1442695040888963407
				k := Pair{KeyHash: uint32(r>>33) % things, Link: uint32(r>>20) % 3, DUID: uint32(r>>50) % 2}
				i, found := slices.BinarySearchFunc(want, k, comparePairs)
				if tr.has(k) != found {
					t.Fatalf("%v: has %v, want %v", k, !found, found)
				}
				switch r >> 62 {
				case 0, 1:
					tr.Insert(k)
					want = slices.Insert(want, i, k)
				case 2:
					tr.put(k)
					if !found {
						want = slices.Insert(want, i, k)
					}
				default:
					if tr.Remove(k) != found {
						t.Fatalf("%v: removed %v, want %v", k, !found, found)
					}
					if found {
						want = slices.Delete(want, i, i+1)
					}
				}
			}
			for range rapid.SampledFrom([]int{0, 0, fewWaiting, 200, maxWaiting + 100}).Draw(t, "postponed") {
				r = r*6364136223846793005 + 1442695040888963407
				k := Pair{KeyHash: uint32(r>>32) * uint32(r>>20&1), Link: uint32(r>>20) % 3, DUID: uint32(r >> 32)}
				tr.Postpone(k)
				if i, found := slices.BinarySearchFunc(want, k, comparePairs); !found {
					want = slices.Insert(want, i, k)
				}
			}
			if rapid.Bool().Draw(t, "pin") {
				tr.CatchUp()
				p := e.PinNow()
				p.Refs.Add(1)
				pins = append(pins, kept{p, IndexRoot{Root: tr.Root, Height: tr.Height}, slices.Clone(want)})
			} else if len(pins) > 0 {
				i := rapid.IntRange(0, len(pins)-1).Draw(t, "let go")
				samePairs(t, pins[i].root, pins[i].want)
				pins[i].pin.Refs.Add(-1)
				pins = slices.Delete(pins, i, i+1)
				e.Collect()
			}
		}
		for _, k := range pins {
			samePairs(t, k.root, k.want)
		}
		for _, k := range want {
			tr.Remove(k)
		}
		if tr.Root.n != 0 || tr.Height != 1 {
			t.Fatalf("an empty tree has %d children, height %d", tr.Root.n, tr.Height)
		}
	})
}

func comparePairs(a, b Pair) int {
	switch {
	case a.Less(b):
		return -1
	case b.Less(a):
		return 1
	}
	return 0
}

func samePairs(t *rapid.T, root IndexRoot, want []Pair) {
	var p IndexPath
	i := 0
	for p.Seek(root.Root, root.Height, Pair{}); p.Settle(); p.Slot++ {
		if i >= len(want) || p.Pair() != want[i] {
			t.Fatalf("pair %d of %d is %v", i, len(want), p.Pair())
		}
		i++
	}
	if i != len(want) {
		t.Fatalf("%d pairs, want %d", i, len(want))
	}
}

// has reports whether the index has the pair.
func (t *Index) has(k Pair) bool {
	t.CatchUp()
	var p IndexPath
	p.Seek(t.Root, t.Height, k)
	return p.Settle() && p.Pair() == k
}
