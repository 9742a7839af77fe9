package leasequery

import (
	"math"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// maxLinks is how many links that a link-address no longer selects are remembered, for the ends of bindings on them.
const maxLinks = 1024

// placeOnLinks decides what to send about a client on this link. On a link that the query does not select these are only ends: all of them
// if the link was selected until then, otherwise those of bindings whose relay was the reason to select it.
func (s *Subscription) placeOnLinks(id binding.LinkID) {
	a := &s.answer
	a.selection.Links = s.links
	a.leaving, a.formerly = s.linkAddress.IsValid() && !isLink(s.links, id), netip.Addr{}
	if a.leaving && s.mark.Change > s.left[id] {
		a.formerly = s.linkAddress
	}
}

// linkFinder is a view that knows the link of a change without reading its client.
type linkFinder interface {
	endSelecter
	LinkOf(binding.Mark) binding.LinkID
}

// offLinks reports whether a change is on a link of which placeOnLinks would send nothing. It makes a search through many changes cheap.
func (s *Subscription) offLinks(m binding.Mark) bool {
	if !s.linkAddress.IsValid() {
		return false
	}
	v, ok := s.view.(linkFinder)
	if !ok {
		return false
	}
	id := v.LinkOf(m)
	if isLink(s.links, id) || len(s.left) > 0 {
		return false
	}
	if !s.endedKnown {
		s.ended, s.endedKnown = v.SelectEnded(s.ended[:0], s.linkAddress), true
	}
	return !isLink(s.ended, id)
}

// movedOn reports whether an end must be left out because its address or prefix is still leased, in a binding that the requestor also gets.
// That is so if the client has it on another link. The requestor may get that binding much later, because it may have been renewed since.
// The same holds for a query with END_TIME, which fills a gap of a subscription: the subscription sends later changes, perhaps before this
// answer.
//
// The end is also left out if another client has the address or prefix now, and changed after END_TIME: the requestor would think that the
// new lease has ended.
func (a *Answer) movedOn(end *binding.Entry) bool {
	c, o := &a.current.client, &a.other
	if !a.heldOff(c.Link, end) {
		return false
	}
	if !a.holdersOf(end, binding.Query{Links: a.selection.Links}).Next(o) { // at most one client has it in force
		return false
	}
	own := string(o.DUID) == string(c.DUID)
	if own && o.Link == c.Link || !own && (!a.untilEnd() || a.selection.By == binding.ByClientID) {
		return false
	}
	a.keepPermitted(o)
	i := slices.IndexFunc(o.Entries, func(e binding.Entry) bool { return sameKey(&e, end) && a.inForce(&e) })
	if i < 0 {
		return false
	}
	newest, ok := a.gets(o, o.Entries[i])
	return ok && (own || newest > a.span.to)
}

// untilEnd reports whether the query has END_TIME, so that the answer leaves out clients that changed later.
func (a *Answer) untilEnd() bool { return a.span != nil && a.span.to != allChanges.to }

// heldOff reports whether the address or prefix of an end may be in force on another link, or for another client if that matters. If not,
// movedOn need not read whole clients, of which one may have had thousands of addresses.
func (a *Answer) heldOff(link binding.LinkID, end *binding.Entry) bool {
	if end.Kind == binding.PD {
		longest, on, ok := a.view.FindDelegated(end.Prefix.Addr())
		return ok && (on != link || longest.Prefix != end.Prefix || a.untilEnd())
	}
	_, on, ok := a.view.FindAddress(end.Prefix.Addr())
	return ok && (on != link || a.untilEnd())
}

// isLink reports whether a link is in a sorted list, such as that of the links which a subscription's link-address selects.
func isLink(list []binding.LinkID, id binding.LinkID) bool {
	_, found := slices.BinarySearch(list, id)
	return found
}

// linksDiffer reports whether the links that the link-address selects have changed in a way that no change of a binding reports: it adds or
// removes clients that have not changed themselves. Then the requestor has to ask for everything.
//
// A link whose last binding has ended may no longer be selected, but this end must still be sent. If the link gets new bindings before
// that, they would be sent as ended too; so this also counts.
func (s *Subscription) linksDiffer() bool {
	if !s.linkAddress.IsValid() {
		return false
	}
	differ := s.linksAsked != s.view.LinksChanged() && s.selectAgain()
	for id, upTo := range s.left {
		if upTo <= s.position && !s.answer.pending || isLink(s.links, id) {
			delete(s.left, id)
		} else {
			differ = differ || s.holdsAny(id)
		}
	}
	if differ = differ || len(s.left) > maxLinks; differ {
		clear(s.left)
	}
	return differ
}

// selectAgain reads which links the link-address selects now. It returns true when this adds or removes clients that have not changed
// themselves.
func (s *Subscription) selectAgain() (differ bool) {
	s.linksAsked = s.view.LinksChanged()
	s.asked = s.view.SelectLinks(s.asked[:0], s.linkAddress)
	if slices.Equal(s.asked, s.links) {
		return false
	}
	for _, id := range s.asked {
		differ = differ || !isLink(s.links, id) && s.holdsOld(id)
	}
	for _, id := range s.links {
		if !isLink(s.asked, id) {
			differ = differ || s.holdsAny(id)
			if s.left == nil {
				s.left = map[binding.LinkID]uint64{}
			}
			s.left[id] = s.view.Change()
		}
	}
	s.links, s.asked = s.asked, s.links
	return differ
}

// holdsAny reports whether a client has a valid binding on the link.
func (s *Subscription) holdsAny(id binding.LinkID) bool {
	var c binding.Client
	return s.view.Select(binding.Query{By: binding.ByLinkAddress, Links: []binding.LinkID{id}}).Next(&c)
}

// oldClients is how many clients of a newly selected link are checked, at most.
const oldClients = 64

// holdsOld reports whether a client on the link may have something that last changed at or before the position, so that the subscription
// would never reach it.
func (s *Subscription) holdsOld(id binding.LinkID) bool {
	var c binding.Client
	cursor := s.view.Select(binding.Query{By: binding.ByLinkAddress, Links: []binding.LinkID{id}})
	for range oldClients {
		if !cursor.Next(&c) {
			return false
		}
		oldest, newest := uint64(math.MaxUint64), uint64(0)
		for i := range c.Entries {
			oldest, newest = min(oldest, c.Entries[i].Change), max(newest, c.Entries[i].Change)
		}
		if newest <= s.position || oldest <= s.position && !alike(c.Entries) { // each relay chain is sent at its own newest change
			return true
		}
	}
	return true
}
