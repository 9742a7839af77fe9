package leasequery

import (
	"math"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	maxLeftLinks = 1024 // the maximum size of subscribedLinks.left
	oldClients   = 64   // the maximum number of clients that mayHaveOldClients checks on a newly selected link
)

// subscribedLinks tracks the links that the link-address of a subscription selects. The set of links can be different in each view.
type subscribedLinks struct {
	address  netip.Addr       // the query's link-address; the zero Addr if it has none
	selected []binding.LinkID // the links that are selected now; nil (all links) only if the query has no link-address
	version  uint64           // the value of History.LinksChanged when selected was read
	// left holds the links that are no longer selected, each with a change number. The link's ended bindings up to that number must still be sent.
	left   map[binding.LinkID]uint64
	memory []binding.LinkID // reusable buffer for selectAgain

	withEnds  []binding.LinkID // the links that have an ended binding with the query's link-address
	knowsEnds bool             // whether withEnds was read from the current view
}

// begin looks up the links that the link-address selects in the subscription's first view.
func (l *subscribedLinks) begin(view binding.History, address netip.Addr) {
	l.address, l.version = address, view.LinksChanged()
	l.selected, l.memory = view.SelectLinks([]binding.LinkID{}, address), []binding.LinkID{}
}

// scopeOf returns the scope that limits the report about a change on a link. If the link is not selected, only ended bindings are reported.
func (l *subscribedLinks) scopeOf(link binding.LinkID, change uint64) scope {
	switch {
	case !l.address.IsValid() || hasLink(l.selected, link):
		return scope{}
	case change <= l.left[link]: // the link was selected at that time
		return scope{onlyEnds: true}
	}
	return scope{onlyEnds: true, linkAddress: l.address}
}

// excludes reports whether the subscription can skip a change, because the change is on an irrelevant link. The check is fast, because it does not
// read the client.
func (l *subscribedLinks) excludes(view binding.History, m binding.Mark) bool {
	if !l.address.IsValid() {
		return false
	}
	link := view.LinkOf(m)
	if hasLink(l.selected, link) || len(l.left) > 0 {
		return false
	}
	if !l.knowsEnds {
		l.withEnds, l.knowsEnds = view.SelectEnded(l.withEnds[:0], l.address), true
	}
	return !hasLink(l.withEnds, link)
}

// update looks up the selected links in a new view. It returns true if the requestor must get DataMissing. This happens when a change of the links
// adds clients to the subscription, or removes clients, although the clients themselves have not changed.
//
// position is the subscription's position. isMidClient is true if the subscription's last client is only partly sent.
func (l *subscribedLinks) update(view binding.History, position uint64, isMidClient bool) (missesData bool) {
	if !l.address.IsValid() {
		return false
	}
	missesData = l.version != view.LinksChanged() && l.selectAgain(view, position)
	for link, lastEnd := range l.left {
		if endsAreSent := lastEnd <= position && !isMidClient; endsAreSent || hasLink(l.selected, link) {
			delete(l.left, link)
		} else { // a new lease on this link would be reported as ended, too
			missesData = missesData || hasClients(view, link)
		}
	}
	if missesData = missesData || len(l.left) > maxLeftLinks; missesData {
		clear(l.left)
	}
	return missesData
}

// selectAgain looks up which links the link-address selects now. It adds the links that are no longer selected to l.left. It returns true if the
// requestor must get DataMissing. This happens if a removed link still has clients, or if an added link may have clients that the subscription would
// never send.
func (l *subscribedLinks) selectAgain(view binding.History, position uint64) (missesData bool) {
	before := l.selected
	l.version = view.LinksChanged()
	l.selected, l.memory = view.SelectLinks(l.memory[:0], l.address), before
	if slices.Equal(before, l.selected) {
		return false
	}
	for _, link := range l.selected {
		missesData = missesData || (!hasLink(before, link) && mayHaveOldClients(view, link, position))
	}
	for _, link := range before {
		if hasLink(l.selected, link) {
			continue
		}
		missesData = missesData || hasClients(view, link)
		if l.left == nil {
			l.left = map[binding.LinkID]uint64{}
		}
		l.left[link] = view.Change()
	}
	return missesData
}

// hasClients reports whether any client has a lease on the link.
func hasClients(view binding.View, link binding.LinkID) bool {
	var c binding.Client
	return view.Select(binding.Query{By: binding.ByLinkAddress, Links: []binding.LinkID{link}}).Next(&c)
}

// mayHaveOldClients reports whether the link may have a client that last changed at or before position. A subscription would never send such a
// client, because it reads only the changes after its position.
func mayHaveOldClients(view binding.View, link binding.LinkID, position uint64) bool {
	var c binding.Client
	cursor := view.Select(binding.Query{By: binding.ByLinkAddress, Links: []binding.LinkID{link}})
	for range oldClients {
		if !cursor.Next(&c) {
			return false
		}
		oldest, newest := uint64(math.MaxUint64), uint64(0)
		for i := range c.Entries {
			oldest, newest = min(oldest, c.Entries[i].Change), max(newest, c.Entries[i].Change)
		}
		if newest <= position || (oldest <= position && !haveOneChain(c.Entries)) { // each relay chain is sent at its own newest change
			return true
		}
	}
	return true
}
