package reply

import (
	"bytes"
	"hash/maphash"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// This file pairs each reply with the client's message that it answers, because only that message shows for certain which interface the client is on. A reply
// names the interface by an address or an Interface-Id. When the reply arrives, that address or Interface-Id may already belong to the next customer's PPP
// session. Also, anybody can send a forged reply that answers no message.

const (
	// A client's message is remembered for at least requestAge. It may be forgotten sooner if mostRequests newer messages arrive.
	requestAge   = 30 * time.Second
	mostRequests = 1 << 16

	optionIANA dhcpv6.OptionCode = 3  // RFC 8415 21.4
	optionIAPD dhcpv6.OptionCode = 25 // RFC 8415 21.21
	iaHeader                     = 12 // the length in octets of the fields IAID, T1 and T2 at the start of both options
)

// request identifies a client's message, by the fields that the reply repeats.
type request struct {
	peer netip.Addr
	id   dhcpv6.TransactionID
	duid uint64 // a hash of the client's DUID
}

type arrival struct {
	index int // the index of the interface on which the message arrived
	at    time.Time
}

// matcher pairs replies with requests.
type matcher struct {
	seed         maphash.Seed
	newer, older map[request]arrival
	newerSince   time.Time
}

func newMatcher() *matcher { return &matcher{seed: maphash.MakeSeed(), newer: map[request]arrival{}} }

// take processes one DHCPv6 message, whose sender is "source". If the message is a reply that answers an earlier message and grants a lease, take returns the
// exchange. Otherwise it returns nil.
func (m *matcher) take(message []byte, source netip.Addr, got arrival) *table.Exchange {
	if got.at.Sub(m.newerSince) > requestAge || len(m.newer) >= mostRequests {
		m.newer, m.older, m.newerSince = map[request]arrival{}, m.newer, got.at
	}
	levels, inner, err := dhcpv6.ParseRelayChain(message)
	if err != nil { // not a relay message: treat it as a message that comes directly from a client
		inner = message
	}
	msg, err := dhcpv6.ParseMessage(inner)
	duid, _ := msg.Options.First(dhcpv6.OptionClientID)
	if err != nil || len(duid) == 0 {
		return nil
	}
	key := request{source, msg.TransactionID, maphash.Bytes(m.seed, duid)}
	if len(levels) == 0 || levels[0].Type == dhcpv6.MessageRelayForward {
		m.newer[key] = got
		return nil
	}
	key.peer = levels[0].PeerAddress
	asked, found := m.newer[key]
	if !found {
		asked, found = m.older[key]
	}
	if !found || msg.Type != dhcpv6.MessageReply {
		return nil
	}
	e := &table.Exchange{DUID: bytes.Clone(duid), Client: asked.index, Server: got.index, Asked: asked.at, Answered: got.at}
	if addGrants(e, msg.Options); len(e.Prefixes)+len(e.Addresses) == 0 {
		return nil
	}
	for _, l := range levels {
		id, _ := l.Options.First(dhcpv6.OptionInterfaceID)
		e.Levels = append(e.Levels, table.Level{Link: l.LinkAddress, Peer: l.PeerAddress, ID: bytes.Clone(id)})
	}
	return e
}

// addGrants adds to e the prefixes and addresses that the options of a reply grant. It skips those whose valid lifetime is 0.
func addGrants(e *table.Exchange, options dhcpv6.Options) {
	for kind, ia := range options.All() {
		if (kind != optionIANA && kind != optionIAPD) || len(ia) < iaHeader {
			continue
		}
		for code, value := range dhcpv6.Options(ia[iaHeader:]).All() {
			switch code {
			case dhcpv6.OptionIAPrefix:
				if p, err := dhcpv6.ParseIAPrefix(value); err == nil && p.Valid > 0 {
					e.Prefixes = append(e.Prefixes, p.Prefix.Masked())
				}
			case dhcpv6.OptionIAAddr:
				if a, err := dhcpv6.ParseIAAddress(value); err == nil && a.Valid > 0 {
					e.Addresses = append(e.Addresses, netip.PrefixFrom(a.Address, a.Address.BitLen()))
				}
			}
		}
	}
}
