package store

import (
	"fmt"
	"os"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// checkMemory returns an error unless each page and leaf that the pools have handed out is in a tree, kept for a view, or free. The garbage
// collector would not take back one that is forgotten.
func checkMemory(s *Store) error {
	var pages, leaves int
	count := func(list []page) {
		for _, p := range list {
			if len(p) == pageSize {
				pages++
			}
		}
	}
	var records func(n *inner, height int)
	records = func(n *inner, height int) {
		if height == 1 {
			count(n.pages[:n.n])
			return
		}
		for _, kid := range n.kids[:n.n] {
			records(kid, height-1)
		}
	}
	var pairs func(n *pairInner, height int)
	pairs = func(n *pairInner, height int) {
		if height == 1 {
			leaves += n.n
			return
		}
		for _, kid := range n.kids[:n.n] {
			pairs(kid, height-1)
		}
	}
	for _, t := range []*tree{s.clients, s.places} {
		records(t.root, t.height)
	}
	for _, t := range []*pairTree{s.addresses, s.duids, s.relays, s.remotes} {
		pairs(t.root, t.height)
	}
	count(s.epochs.free.pages)
	leaves += len(s.epochs.free.leaves)
	for _, p := range s.epochs.pins {
		count(p.retired.pages)
		leaves += len(p.retired.leaves)
	}
	if p, l := s.epochs.pages.Used(), s.epochs.leaves.Used(); p != pages || l != leaves {
		return fmt.Errorf("the store has %d pages and %d leaves, but took %d and %d", pages, leaves, p, l)
	}
	return nil
}

// TestMemoryOfViewsGoesBack has views keep many more pages and leaves than the store keeps for later use. After their release the system
// gets that memory back, and then it is used again, while an older view and the state stay as they are.
func TestMemoryOfViewsGoesBack(t *testing.T) {
	slowtest.Skip(t)
	s := New()
	write(s, 5000, 200)
	oldest := s.View()
	defer oldest.Release()
	all := func(v *View) []shown { return collect(v, v.Select(binding.Query{})) }
	before := all(oldest)
	for range 2 {
		var held []*View
		for s.epochs.pages.Used() < 3*maxFree || s.epochs.leaves.Used() < 3*maxFree {
			held = append(held, s.View())
			write(s, 5000+len(held), 4)
		}
		var old []page
		for _, p := range s.epochs.pins {
			old = append(old, p.retired.pages...)
		}
		newest := s.View()
		want := all(newest)
		for _, v := range append(held, newest) {
			v.Release()
		}
		for range 100 {
			s.Advance(s.index, s.clock+1000)
		}
		if p, l := s.epochs.pages.Used(), s.epochs.leaves.Used(); p > 2*maxFree || l > 2*maxFree {
			t.Errorf("%d pages and %d leaves are kept", p, l)
		}
		returned := func(p page) bool { return p.epoch() == 0 } // the system fills it with zeros
		if runtime.GOOS == "linux" && os.Getpagesize() == pageSize && !slices.ContainsFunc(old, returned) {
			t.Error("the system got no page back")
		}
		if err := checkMemory(s); err != nil {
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
	s := New()
	write(s, 20_000, 600)
	later := s.clock
	for round := 0; s.sums.live+s.sums.ended > 0; round++ {
		v := s.View()
		if round%2 == 0 {
			v.Release()
		}
		later += binding.Time(time.Hour.Milliseconds())
		s.Maintain(s.index+1, later, 200)
		if err := checkMemory(s); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		v.Release()
	}
}
