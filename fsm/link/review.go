package link

import (
	"cmp"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// A review is a scan of all bindings, in small parts. It moves each binding that belongs on another link.
//
// When a link definition changes, bindings do not move at once: only a review moves them. Until the review ends, a binding may be on a link that its
// link-address no longer selects. A relay that queries in that time must still get the binding. So during a review, a link-address also selects the links
// that it selected before the change.

// ReviewAgain requests a review: a scan of all bindings that moves each binding to its correct link. If a review
// is running, the new review starts after the running one ends. Otherwise frequent changes could restart the review so often that it never
// reaches the last bindings.
func (t *Table) ReviewAgain() {
	if t.review > 0 {
		t.again = true
		return
	}
	t.review = 0
	t.setReviewing(true)
}

// Review returns the position in the store at which the review continues. A review is a scan of all bindings that moves each binding to its
// correct link. The result due is false if no review is pending.
func (t *Table) Review() (from uint64, due bool) { return t.review, t.links.moving }

// Reviewed records the progress of the review (see Review). If the argument more is true, the review continues at the store position in the
// argument next. Otherwise the review is complete.
func (t *Table) Reviewed(next uint64, more bool) {
	if more {
		t.review = next
		t.setReviewing(true)
		return
	}
	t.reselects = t.reselects || len(t.former) > 0 // link-addresses cease to select these links only now
	t.setReviewing(t.again)
	t.review, t.again = 0, false
}

// Moving reports whether some bindings may still be on the wrong link after a change of link definitions.
func (l *Links) Moving() bool { return l.moving }

// setReviewing notes whether a review is due. At its end the former links are forgotten.
func (t *Table) setReviewing(due bool) {
	if due != t.links.moving {
		t.links.moving, t.taken = due, nil
		t.changes++
		if !due {
			t.forgetFormer()
		}
	}
}

func (t *Table) forgetFormer() {
	t.links.former, t.former = newPrefixMap[*linkList](), map[binding.LinkID][]netip.Prefix{}
}

// addFormer notes that the link-addresses in p no longer select a link, which may still have their bindings.
func (t *Table) addFormer(p netip.Prefix, id binding.LinkID) {
	if *t.records.at(id) > 0 {
		t.setFormer(p, id)
	}
	t.reselect(p.Addr(), id)
}

// reselect notes that the link-address a has begun or ceased to select a link.
func (t *Table) reselect(a netip.Addr, id binding.LinkID) {
	t.reselects = t.reselects || a.Is6() && *t.records.at(id) > 0
}

// TakeReselection reports whether, since its last call, a definition has made an IPv6 link-address select or no longer select a link that
// has clients. A query by that link-address then has other clients, although none of them may have changed.
func (t *Table) TakeReselection() bool {
	was := t.reselects
	t.reselects = false
	return was
}

func (t *Table) setFormer(p netip.Prefix, id binding.LinkID) {
	if links, _ := t.links.former.get(keyOf(p)); links.from(id, cmp.Compare) != id {
		t.links.former.set(keyOf(p), links.with(id, cmp.Compare), t.epoch)
		t.former[id] = append(t.former[id], p)
	}
}

// addFormerHolders notes which links the link-addresses in p select, before a link that has p is configured.
func (t *Table) addFormerHolders(p netip.Prefix) {
	for _, id := range t.links.holding(nil, keyOf(p)) {
		t.addFormer(p, id)
	}
}

// removeFormer forgets a link that goes away: its number will be used again.
func (t *Table) removeFormer(id binding.LinkID) {
	for _, p := range t.former[id] {
		links, _ := t.links.former.get(keyOf(p))
		if links = links.without(id, cmp.Compare); links != nil {
			t.links.former.set(keyOf(p), links, t.epoch)
		} else {
			t.links.former.remove(keyOf(p), t.epoch)
		}
	}
	delete(t.former, id)
}

// appendFormer appends the links that the link-address k selected before the changes under review. Links that no source defines need no
// entry in former: if such a link has a prefix inside a configured link, its bindings are about to move.
func (l *Links) appendFormer(dst []binding.LinkID, k prefixKey) []binding.LinkID {
	configured, _, _ := l.configured.longest(k)
	for _, length := range l.others.longer[k.family] {
		if length >= configured.bits {
			dst = l.others.appendHaving(dst, k.cut(length))
		}
	}
	for _, length := range l.former.longer[k.family] {
		links, _ := l.former.get(k.cut(length))
		dst = links.appendTo(dst)
	}
	return dst
}
