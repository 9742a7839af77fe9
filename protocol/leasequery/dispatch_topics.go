package leasequery

import (
	"hash/maphash"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// topic is a key by which the dispatcher finds the subscriptions for a change. It is the hash of a link, a link-address, a client's DUID, a
// relay-id, a remote-id, or a prefix that contains an address. A change can concern a subscription only if the changed client and the subscription
// have a topic in common.
type topic uint64

// everything is a special topic. A subscription with this topic is woken for every change.
const everything topic = 0

// topicLengths returns the prefix lengths that topics use. A binding's prefix with any other length is cut to the next shorter length in this list.
func topicLengths() [6]int { return [...]int{128, 64, 56, 48, 32, 0} }

func (e *Engine) topicOf(by binding.By, value []byte) topic {
	return topic(maphash.Bytes(e.relays.seed, value)) + topic(by)
}

func (e *Engine) topicOfPrefix(by binding.By, a netip.Addr, bits int) topic {
	octets := netip.PrefixFrom(a, bits).Masked().Addr().As16()
	return e.topicOf(by, octets[:]) + topic(bits)<<8
}

func topicOfLink(id binding.LinkID) topic { return topic(id) + 1 }

// appendTopics appends the topics of a client. It uses all entries of the client, including ended bindings. The reason is that one matching entry
// can cause the client's other entries to be sent.
func (e *Engine) appendTopics(dst []topic, c *binding.Client) []topic {
	dst = append(dst, topicOfLink(c.Link), e.topicOf(binding.ByClientID, c.DUID))
	lengths := topicLengths()
	for i := range c.Entries {
		x := &c.Entries[i]
		bits := lengths[slices.IndexFunc(lengths[:], func(n int) bool { return n <= x.Prefix.Bits() })]
		dst = append(dst, e.topicOfPrefix(binding.ByAddress, x.Prefix.Addr(), bits))
		if i > 0 && shareChain(&c.Entries[i-1], x) && c.Entries[i-1].State == x.State {
			continue
		}
		for id := range x.Chain.RelayIDs {
			dst = append(dst, e.topicOf(binding.ByRelayID, id))
		}
		for id := range x.Chain.RemoteIDs {
			dst = append(dst, e.topicOf(binding.ByRemoteID, id))
		}
		if at, ok := x.Chain.LinkAddress(); ok && x.State != binding.Active { // see scope.includesEnd
			dst = append(dst, e.topicOfPrefix(binding.ByLinkAddress, at, 128))
		}
	}
	return dst
}

// Kinds of topic that only restrictions use. They extend the values of binding.By.
const (
	byRelayAddress binding.By = 100 + iota
	byLinkPrefix
)

// appendRestrictions appends the topics of a client that are needed for subscriptions with a Restriction. These topics are the prefixes of the
// client's link and the addresses of the client's relays (see restrictor.permits). lengths lists the prefix lengths that occur in Restriction.Links.
func (e *Engine) appendRestrictions(dst []topic, v binding.View, c *binding.Client, lengths []int) []topic {
	for _, p := range v.LinkPrefixes(c.Link) {
		for _, bits := range lengths {
			dst = append(dst, e.topicOfPrefix(byLinkPrefix, p.Addr(), bits))
		}
	}
	for i := range c.Entries {
		if x := &c.Entries[i]; len(x.Chain) > 0 && (i == 0 || !shareChain(&c.Entries[i-1], x)) {
			source := x.Chain.Sender()
			for l := range x.Chain.Levels {
				dst = append(dst, e.topicOfPrefix(byRelayAddress, source, 128), e.topicOfPrefix(byRelayAddress, l.Link, 128))
				source = l.Peer
			}
		}
	}
	return dst
}

// appendTopics appends the topics of a subscription.
func (s *Subscription) appendTopics(dst []topic) []topic {
	f, e := &s.filter, s.engine
	switch by := f.sought.By; {
	case len(s.links.left) > 0: // only until it has read the ends on these links
	case by == binding.ByAddress:
		for _, bits := range topicLengths() {
			dst = append(dst, e.topicOfPrefix(by, f.address, bits))
		}
		return dst
	case by == binding.ByClientID || f.isByRelay():
		return append(dst, e.topicOf(by, f.sought.Value))
	case s.links.address.IsValid():
		for _, id := range s.links.selected {
			dst = append(dst, topicOfLink(id))
		}
		return append(dst, e.topicOfPrefix(binding.ByLinkAddress, s.links.address, 128))
	case f.restrictor.applies: // a router with several links asks for everything
		for _, p := range f.restrictor.links {
			dst = append(dst, e.topicOfPrefix(byLinkPrefix, p.Addr(), p.Bits()))
		}
		for _, id := range f.restrictor.relayIDs {
			dst = append(dst, e.topicOf(binding.ByRelayID, id))
		}
		for _, at := range f.restrictor.addresses {
			dst = append(dst, e.topicOfPrefix(byRelayAddress, at, 128))
		}
		return dst
	}
	return append(dst, everything)
}
