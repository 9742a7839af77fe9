package btree

import "fmt"

// CheckMemory returns an error unless each page and leaf that the pools have handed out is in a tree, kept for a view, or free. The garbage
// collector would not take back one that is forgotten. Tests call it, with all trees and indexes of e.
func (e *Epochs) CheckMemory(trees []*Tree, indexes []*Index) error {
	var pages, leaves int
	count := func(list []Page) {
		for _, p := range list {
			if len(p) == pageSize {
				pages++
			}
		}
	}
	var records func(n *Inner, height int)
	records = func(n *Inner, height int) {
		if height == 1 {
			count(n.Pages[:n.N])
			return
		}
		for _, kid := range n.kids[:n.N] {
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
	for _, t := range trees {
		records(t.Root, t.Height)
	}
	for _, t := range indexes {
		pairs(t.Root, t.Height)
	}
	count(e.free.pages)
	leaves += len(e.free.leaves)
	for _, p := range e.pins {
		count(p.retired.pages)
		leaves += len(p.retired.leaves)
	}
	if p, l := e.pages.Used(), e.leaves.Used(); p != pages || l != leaves {
		return fmt.Errorf("the store has %d pages and %d leaves, but took %d and %d", pages, leaves, p, l)
	}
	return nil
}
