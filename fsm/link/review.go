package link

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// A review looks at all bindings, a part at a time, and moves those that belong on another link.
//
// After DeferMoves it is the only thing that moves bindings when a definition changes. Until it has ended, bindings may be on a link that their
// link-address no longer selects. A relay that asks then must not get less than before the change and after it. So during a review a
// link-address also selects the links that it selected before.

// DeferMoves makes Select include the former links of a link-address while a review is due, from now on (format level 7).
func (t *Table) DeferMoves() {
	if !t.deferred {
		t.deferred = true
		t.setReviewing(t.reviewing)
	}
}

// ReviewAgain has every binding looked at: one of them may belong on another link. After DeferMoves a review that is under way comes to its
// end first, so that frequent changes cannot keep it from the last bindings.
func (t *Table) ReviewAgain() {
	if t.deferred && t.review > 0 {
		t.again = true
		return
	}
	t.review = 0
	t.setReviewing(true)
}

// Review is the place from which on bindings are still to be looked at, because they may belong on another link; false when all have been.
func (t *Table) Review() (from uint64, due bool) { return t.review, t.reviewing }

// Reviewed notes how far bindings have been looked at: up to a place, or all.
func (t *Table) Reviewed(next uint64, more bool) {
	if more {
		t.review = next
		t.setReviewing(true)
		return
	}
	t.setReviewing(t.again)
	t.review, t.again = 0, false
}

// Moving reports whether bindings may still be on other links than they belong on, because links have changed. It is false before DeferMoves.
func (l *Links) Moving() bool { return l.moving }

// setReviewing notes whether a review is due. At its end the former links are forgotten.
func (t *Table) setReviewing(due bool) {
	t.reviewing = due
	if moving := due && t.deferred; moving != t.links.moving {
		t.links.moving, t.taken = moving, nil
		t.changes++
		if !moving {
			t.links.former, t.former = newPrefixMap[linkList](), map[binding.LinkID][]netip.Prefix{}
		}
	}
}

// addFormer notes that the link-addresses in p no longer select a link, which may still have their bindings.
func (t *Table) addFormer(p netip.Prefix, id binding.LinkID) {
	if t.deferred && *t.records.at(id) > 0 {
		t.setFormer(p, id)
	}
}

func (t *Table) setFormer(p netip.Prefix, id binding.LinkID) {
	if links, _ := t.links.former.get(keyOf(p)); !slices.Contains(links, id) {
		t.links.former.set(keyOf(p), append(slices.Clip(links), id), t.epoch)
		t.former[id] = append(t.former[id], p)
	}
}

// addFormerHolders notes which links the link-addresses in p select, before a link that has p is configured.
func (t *Table) addFormerHolders(p netip.Prefix) {
	if t.deferred {
		for _, id := range t.links.holding(nil, keyOf(p)) {
			t.addFormer(p, id)
		}
	}
}

// removeFormer forgets a link that goes away: its number will be used again.
func (t *Table) removeFormer(id binding.LinkID) {
	for _, p := range t.former[id] {
		links, _ := t.links.former.get(keyOf(p))
		if links = slices.DeleteFunc(slices.Clone(links), func(x binding.LinkID) bool { return x == id }); len(links) > 0 {
			t.links.former.set(keyOf(p), links, t.epoch)
		} else {
			t.links.former.remove(keyOf(p), t.epoch)
		}
	}
	delete(t.former, id)
}

// appendFormer appends the links that the link-address k selected before the changes that are being reviewed. Links that no source defines
// need no note: if one has a prefix within a configured link's, its bindings are about to leave it.
func (l *Links) appendFormer(dst []binding.LinkID, k prefixKey) []binding.LinkID {
	configured, _, _ := l.configured.longest(k)
	for _, length := range l.others.longer[k.family] {
		if length >= configured.bits {
			dst = l.others.appendHaving(dst, k.cut(length))
		}
	}
	for _, length := range l.former.longer[k.family] {
		links, _ := l.former.get(k.cut(length))
		dst = append(dst, links...)
	}
	return dst
}
