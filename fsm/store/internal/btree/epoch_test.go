package btree_test

import (
	"os"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestMemoryOfViewsGoesBack has views keep many more pages and leaves than the store keeps for later use. After their release the system
// gets that memory back, and then it is used again, while an older view and the state stay as they are.
func TestMemoryOfViewsGoesBack(t *testing.T) {
	slowtest.Skip(t)
	s := storetest.NewAtNewestLevel()
	storetest.Write(s, 5000, 200)
	oldest := s.View()
	defer oldest.Release()
	all := func(v *store.View) []storetest.Shown { return storetest.Collect(v, v.Select(binding.Query{})) }
	before := all(oldest)
	for range 2 {
		var held []*store.View
		for storetest.Clients(s).Epochs.UsedPages() < 3*btree.MaxFree || storetest.Clients(s).Epochs.UsedLeaves() < 3*btree.MaxFree {
			held = append(held, s.View())
			storetest.Write(s, 5000+len(held), 4)
		}
		var old []btree.Page
		for _, p := range storetest.Clients(s).Epochs.Pins() {
			old = append(old, p.RetiredPages()...)
		}
		newest := s.View()
		want := all(newest)
		for _, v := range append(held, newest) {
			v.Release()
		}
		for range 100 {
			s.Advance(storetest.Context(s).Index, storetest.Context(s).Clock+1000)
		}
		if p, l := storetest.Clients(s).Epochs.UsedPages(), storetest.Clients(s).Epochs.UsedLeaves(); p > 2*btree.MaxFree || l > 2*btree.MaxFree {
			t.Errorf("%d pages and %d leaves are kept", p, l)
		}
		returned := func(p btree.Page) bool { return p.Epoch() == 0 } // the system fills it with zeros
		if runtime.GOOS == "linux" && os.Getpagesize() == btree.PageSize && !slices.ContainsFunc(old, returned) {
			t.Error("the system got no page back")
		}
		if err := storetest.CheckMemory(s); err != nil {
			t.Error(err)
		}
		newest = s.View()
		if len(want) == 0 || !reflect.DeepEqual(all(newest), want) || !reflect.DeepEqual(all(oldest), before) {
			t.Fatal("the state, or the oldest view, has changed")
		}
		newest.Release()
	}
}

// TestNoMemoryIsLostWhenTreesShrink lets all leases of a store run out, so that pages and leaves merge, with and without a view of them.
func TestNoMemoryIsLostWhenTreesShrink(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	storetest.Write(s, 20_000, 600)
	later := storetest.Context(s).Clock
	for round := 0; storetest.Table(s).Sums.Active+storetest.Table(s).Sums.Ended > 0; round++ {
		v := s.View()
		if round%2 == 0 {
			v.Release()
		}
		later += binding.Time(time.Hour.Milliseconds())
		s.Maintain(storetest.Context(s).Index+1, later, 200)
		if err := storetest.CheckMemory(s); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		v.Release()
	}
}

// TestPinnedGrowsAndGoes checks what a view says that it costs.
func TestPinnedGrowsAndGoes(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	storetest.Write(s, 100, 3)
	v, w := s.View(), s.View()
	if v.Pinned() != 0 {
		t.Fatalf("%d octets pinned before anything was written", v.Pinned())
	}
	storetest.Write(s, 100, 3)
	if v.Pinned() == 0 || v.Pinned() != w.Pinned() {
		t.Fatalf("%d and %d octets pinned after writes", v.Pinned(), w.Pinned())
	}
	v.Release()
	w.Release()
	s.Advance(10, 0)
	if len(storetest.Clients(s).Epochs.Pins()) != 0 || len(storetest.Clients(s).Epochs.FreePages()) == 0 {
		t.Fatal("released views give nothing back")
	}
}

// TestViewsKeepTogether holds a view after each of many writes: the oldest one says what all of them keep, whichever are released between,
// and letting go of the oldest ones bounds it.
func TestViewsKeepTogether(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	storetest.Write(s, 2000, 10)
	kept := func() (octets int64) {
		for _, p := range storetest.Clients(s).Epochs.Pins() {
			octets += p.Bytes.Load()
		}
		return octets
	}
	var held []*store.View
	for range 40 {
		held = append(held, s.View())
		storetest.Write(s, 2000, 3)
	}
	for _, n := range []int{39, 20, 1} { // the newest, one between, and the one behind the oldest
		held[n].Release()
		held = append(held[:n], held[n+1:]...)
		s.Advance(100, 0)
		if got := held[0].Kept(); got == 0 || got != kept() {
			t.Fatalf("the oldest of %d views says that %d octets are kept, there are %d", len(held), got, kept())
		}
	}
	last := held[len(held)-1]
	if last.Kept() != last.Pinned() || last.Kept() >= held[0].Kept() {
		t.Errorf("the newest view keeps %d octets, of which %d alone; the oldest and all behind it %d", last.Kept(), last.Pinned(), held[0].Kept())
	}
	for bound := kept() / 4; held[0].Kept() > bound; held = held[1:] {
		held[0].Release()
		if s.Advance(100, 0); held[1].Kept() != kept() {
			t.Fatalf("the oldest of %d views says that %d octets are kept, there are %d", len(held)-1, held[1].Kept(), kept())
		}
	}
	for _, v := range held {
		v.Release()
	}
	s.Advance(101, 0)
	if kept() != 0 || len(storetest.Clients(s).Epochs.Pins()) != 0 {
		t.Errorf("%d octets are kept for nobody", kept())
	}
}
