package leasequery

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// An ended binding must not be sent if its address or prefix is still leased, and the requestor also gets that lease. The lease may be sent before
// the ended binding, or much later. In both cases the address would seem to be free.

// isStillLeased reports whether the address or prefix of an ended binding is still leased. If so, the ended binding must not be sent. lastInForce is
// the nearest binding in force that comes before the ended binding in the current part, or nil.
func (c *changeReporter) isStillLeased(end, lastInForce *binding.Entry) bool {
	inSamePart := haveSameKey(lastInForce, end) || (c.hasTemporary && c.filter.findInForce(c.parts.entries, end) >= 0)
	return inSamePart || c.isLeasedToOtherHolder(end) || c.isLeasedInOtherPart(end)
}

// isLeasedInOtherPart reports whether the client still leases the address or prefix of an ended binding through another relay chain. It checks only
// the same link.
func (c *changeReporter) isLeasedInOtherPart(end *binding.Entry) bool {
	p := &c.parts
	if !p.isDivided {
		return false
	}
	i := c.filter.findInForce(p.client.Entries, end)
	switch {
	case i < 0:
		return false
	case c.scope.onlyEnds: // the lease is not sent, but a bulk answer must not call it ended
		return !c.isSubscription
	case bytes.Equal(p.chainAt(i), p.chain):
		return false
	}
	if len(c.chains) == 0 {
		c.chains.summarize(c.filter, &p.defaults, p.client.Entries)
	}
	return c.chains.find(p.chainAt(i)).isSent
}

// isLeasedToOtherHolder reports whether the address or prefix of an ended binding is now leased elsewhere. There are two cases:
//
//   - The same client has the lease on another link.
//   - Another client has the lease, and that client changed after the query's end time. A requestor uses a query with an end time to fill a gap
//     in a subscription. The subscription may already have sent the other client's lease.
func (c *changeReporter) isLeasedToOtherHolder(end *binding.Entry) bool {
	f, client := c.filter, c.parts.client
	if !c.mayHaveOtherHolder(end) {
		return false
	}
	walk := c.walkHolders(end, binding.Query{Links: f.sought.Links})
	if !walk.Next() { // at most one client has it in force
		return false
	}
	holder := &walk.Client
	isSameClient := bytes.Equal(holder.DUID, client.DUID)
	if isSameClient && holder.Link == client.Link {
		return false
	}
	if !isSameClient && (!c.hasEndTime() || f.sought.By == binding.ByClientID) {
		return false
	}
	f.keepPermitted(holder)
	i := slices.IndexFunc(holder.Entries, func(e binding.Entry) bool { return haveSameKey(&e, end) && f.isInForce(&e) })
	if i < 0 {
		return false
	}
	chain := c.holders.summarizeChain(f, holder, &holder.Entries[i])
	return chain.isSent && (isSameClient || chain.newestChange > c.lastChange)
}

func (c *changeReporter) hasEndTime() bool { return c.lastChange != allChanges.to }

// mayHaveOtherHolder is a quick first check for isLeasedToOtherHolder. If it returns false, the full check is not needed. It avoids reading a
// client, because a client may have thousands of entries.
func (c *changeReporter) mayHaveOtherHolder(end *binding.Entry) bool {
	view, link := c.filter.view, c.parts.client.Link
	if end.Kind == binding.PD {
		longest, on, ok := view.FindDelegated(end.Prefix.Addr())
		return ok && (on != link || longest.Prefix != end.Prefix || c.hasEndTime())
	}
	_, on, ok := view.FindAddress(end.Prefix.Addr())
	return ok && (on != link || c.hasEndTime())
}

// walkHolders begins a walk over the clients that have the address or prefix of e. The caller can set q.Links to limit the links, and q.Ended to
// include ended bindings. The walk may leave out a client's entries for other addresses and prefixes.
func (c *changeReporter) walkHolders(e *binding.Entry, q binding.Query) *leaseview.Walk {
	if c.holders == nil {
		c.holders = new(holders)
	}
	q.By, q.Key = binding.ByAddress, keyOf(e)
	q.Only = true
	c.holders.byAddress.Begin(c.filter.view, q)
	return &c.holders.byAddress
}

// holders looks up which other clients have an address or prefix. It caches the last client that it has read completely, because thousands of ended
// bindings may lead to the same client. The cache is valid for only one view.
type holders struct {
	byAddress leaseview.Walk

	whole    leaseview.Walk
	link     [1]binding.LinkID // the link of the cached client; 0 if no client is cached
	duid     []byte
	now      binding.Time // filter.now at the moment when the cached client was read
	defaults defaultChains
	chains   chainSummaries
}

// summarizeChain returns the chainSummary for the relay chain with which the entry e is sent. It reads all entries of the client c, unless that
// client is already cached.
func (h *holders) summarizeChain(f *filter, c *binding.Client, e *binding.Entry) *chainSummary {
	if h.link[0] != c.Link || !bytes.Equal(h.duid, c.DUID) || h.now != f.now {
		h.link[0], h.now = c.Link, f.now
		h.duid = append(h.duid[:0], c.DUID...)
		h.whole.Begin(f.view, binding.Query{By: binding.ByClientID, Value: h.duid, Links: h.link[:]})
		h.whole.Next()
		f.keepPermitted(&h.whole.Client)
		h.defaults = findDefaultChains(f, h.whole.Client.Entries)
		h.chains.summarize(f, &h.defaults, h.whole.Client.Entries)
	}
	return h.chains.find(h.defaults.chainOf(e))
}

// chainSummary describes a group of a client's entries that are all sent with the same relay chain.
type chainSummary struct {
	chain        binding.Chain
	newestChange uint64
	isSent       bool // whether a subscription with the same query would send the group's bindings in force
}

// chainSummaries has a summary for each relay chain of one client.
type chainSummaries []chainSummary

// summarize fills s with one summary for each relay chain in a client's entries. The caller must first remove the entries that the requestor may not
// see.
func (s *chainSummaries) summarize(f *filter, defaults *defaultChains, entries []binding.Entry) {
	*s = (*s)[:0]
	var c *chainSummary
	for i := range entries {
		e := &entries[i]
		if chain := defaults.chainOf(e); c == nil || !bytes.Equal(c.chain, chain) {
			if c = s.find(chain); c == nil {
				*s = append(*s, chainSummary{chain: chain})
				c = &(*s)[len(*s)-1]
			}
		}
		c.newestChange = max(c.newestChange, e.Change)
		c.isSent = c.isSent || (f.isInForce(e) && f.matchesSubscription(e))
	}
}

// find returns the summary for a relay chain, or nil.
func (s chainSummaries) find(chain binding.Chain) *chainSummary {
	for i := range s {
		if bytes.Equal(s[i].chain, chain) {
			return &s[i]
		}
	}
	return nil
}
