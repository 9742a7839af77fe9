package leasequery

import (
	"math"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	maxLeftLinks = 1024 // the maximum size of subscribedLinks.left
	oldClients   = 64   // how many clients of a newly selected link are checked, at most
)

// subscribedLinks follows which links the link-address of a subscription selects. That can change from view to view.
type subscribedLinks struct {
	address  netip.Addr                // the query's link-address; the zero Addr if it has none
	selected []binding.LinkID          // nil only without a link-address, because nil means all links
	version  uint64                    // the value of History.LinksChanged when selected was read
	left     map[binding.LinkID]uint64 // links that are no longer selected; their ends up to this change must still be sent
	memory   []binding.LinkID          // for selectAgain

	withEnds  []binding.LinkID // the links that have an end with the link-address
	knowsEnds bool             // whether withEnds is from the present view
}

// begin reads the links of a link-address from the first view.
func (l *subscribedLinks) begin(view binding.History, address netip.Addr) {
	l.address, l.version = address, view.LinksChanged()
	l.selected, l.memory = view.SelectLinks([]binding.LinkID{}, address), []binding.LinkID{}
}

// scopeOf returns what may be reported about a change on a link.
func (l *subscribedLinks) scopeOf(link binding.LinkID, change uint64) scope {
	switch {
	case !l.address.IsValid() || hasLink(l.selected, link):
		return scope{}
	case change <= l.left[link]: // the link was selected at that time
		return scope{onlyEnds: true}
	}
	return scope{onlyEnds: true, linkAddress: l.address}
}

// excludes reports whether a change is on a link about which nothing is reported. It is quick, because it reads no client.
func (l *subscribedLinks) excludes(view linkFinder, m binding.Mark) bool {
	if !l.address.IsValid() || view == nil {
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

// update reads the links from a new view. It returns true if the requestor must get DataMissing, because the subscription has gained or lost
// clients that have not changed themselves. position is that of the subscription; isMidClient is true if its last client is only partly sent.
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

// selectAgain reads which links the link-address selects now. Its result is as that of update.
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

// mayHaveOldClients reports whether the link may have a client whose last change is not after the position. A subscription would never reach it.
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
