package search

import (
	"bytes"
	"net/netip"
	"slices"
	"unicode/utf8"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// match says which field of a client has matched a text.
type match struct {
	field string // empty if nothing has matched
	whole bool   // the text is the whole value, not only a part
}

// matcher compares clients with a text, without allocating.
type matcher struct {
	*searchtext.Text
	ascii       bool   // whether the text is all ASCII
	name, lower []byte // buffers for a host name, and for a value in lower case
	// left is true if the lease that is being compared has ended, and its client has another lease that is active. The client is then treated as having
	// left the relay of the ended lease.
	left bool
	best match // the best match in the current client
}

func newMatcher(t *searchtext.Text) *matcher {
	return &matcher{Text: t, ascii: !slices.ContainsFunc(t.Part, func(c byte) bool { return c >= utf8.RuneSelf })}
}

// matchClient returns the best match in a client's leases, including those that have ended.
func (m *matcher) matchClient(c *binding.Client) match {
	m.best = match{}
	live := isLive(c)
	if familyOf(c) == binding.IPv4 {
		m.matchClient4(c, live)
		return m.best
	}
	m.matchMAC(clientinfo.MACOfDUID(c.DUID))
	m.matchOctets("duid", c.DUID)
	var before binding.Entry // the leases of a client mostly have the same relays and options
	for i := range c.Entries {
		e := &c.Entries[i]
		if m.Prefix.IsValid() && m.Prefix.Overlaps(e.Prefix) {
			m.recordMatch(clientinfo.FieldOf(e.Kind == binding.PD), m.Prefix == e.Prefix)
		}
		m.left = live && e.State != binding.Active
		if !bytes.Equal(e.Chain, before.Chain) || e.State != before.State {
			m.matchChain(e.Chain)
		}
		if !bytes.Equal(e.Options, before.Options) {
			m.matchOptions(e.Options)
		}
		before.Chain, before.Options, before.State = e.Chain, e.Options, e.State
	}
	return m.best
}

func (m *matcher) matchClient4(c *binding.Client, live bool) {
	for i := range c.Entries {
		e := &c.Entries[i]
		if m.Prefix.Contains(e.Prefix.Addr()) {
			m.recordMatch("address", false)
		}
		m.left = live && e.State != binding.Active
		l := binding.ReadLease4(e.Prefix.Addr(), c.DUID, e.Options)
		m.matchOctets("mac", l.HardwareAddress)
		m.matchOctets("client-id", clientinfo.DUIDOfClientID(l.ClientID))
		m.matchIdentifier("client-id", l.ClientID)
		m.name = append(append(m.name[:0], l.HostName...), '.')
		m.matchHostName()
		for code, value := range binding.SubOptions(l.RelayAgentInfo) {
			switch code {
			case binding.SubOptionCircuitID:
				m.matchIdentifier("circuit-id", value)
			case binding.SubOptionRemoteID:
				m.matchIdentifier("remote-id", value)
			case binding.SubOptionRelayID:
				m.matchRelayID(value)
			case clientinfo.SubOptionSubscriberID:
				m.matchIdentifier("subscriber-id", value)
			}
		}
	}
}

func familyOf(c *binding.Client) binding.Family {
	if len(c.Entries) == 0 {
		return binding.IPv6
	}
	return binding.FamilyOf(c.Entries[0].Prefix.Addr())
}

func (m *matcher) recordMatch(field string, whole bool) {
	if m.best.field == "" || whole && !m.best.whole {
		m.best = match{field, whole}
	}
}

func (m *matcher) matchChain(c binding.Chain) {
	var peer netip.Addr
	m.matchRelayAddress(c.Sender())
	for l := range c.Levels {
		m.matchRelayAddress(peer) // the peer-address in the previous (outer) level is the address of this level's relay
		m.matchRelayAddress(l.Link)
		m.matchOptions(l.Options)
		peer = l.Peer
	}
	m.matchAddress("peer-address", peer)
	m.matchMAC(clientinfo.MACOfAddress(peer))
}

func (m *matcher) matchOptions(options []byte) {
	for code, value := range binding.Options(options) {
		switch dhcpv6.OptionCode(code) {
		case dhcpv6.OptionClientLinkLayer:
			m.matchMAC(clientinfo.MACOfOption(value))
		case dhcpv6.OptionInterfaceID:
			m.matchIdentifier("interface-id", value)
		case dhcpv6.OptionRemoteID:
			m.matchIdentifier("remote-id", clientinfo.WithoutEnterprise(value))
		case dhcpv6.OptionRelayID:
			m.matchRelayID(value)
		case dhcpv6.OptionSubscriberID:
			m.matchIdentifier("subscriber-id", value)
		case dhcpv6.OptionClientFQDN:
			m.name = append(clientinfo.AppendHostName(m.name[:0], value), '.')
			m.matchHostName()
		}
	}
}

func (m *matcher) matchAddress(field string, a netip.Addr) {
	if a.IsValid() && a == m.Address && !a.IsUnspecified() {
		m.recordMatch(field, true)
	}
}

func (m *matcher) matchRelayAddress(a netip.Addr) {
	if !m.left {
		m.matchAddress("relay-address", a)
	}
}

func (m *matcher) matchMAC(a clientinfo.MACAddress, ok bool) {
	if ok {
		m.matchOctets("mac", a[:])
	}
}

func (m *matcher) matchOctets(field string, value []byte) {
	whole := len(value) == len(m.Octets)
	if mayMatch := whole || len(m.Octets) >= searchtext.MinPartOctets; m.Octets != nil && mayMatch && bytes.Contains(value, m.Octets) {
		m.recordMatch(field, whole)
	}
}

func (m *matcher) matchIdentifier(field string, value []byte) {
	m.matchOctets(field, value)
	if len(value) >= len(m.Part) && bytes.Contains(m.toLower(value), m.Part) {
		m.recordMatch(field, len(value) == len(m.Part))
	}
}

// matchRelayID matches only the whole id, because a part of it would match all clients of many relays.
func (m *matcher) matchRelayID(value []byte) {
	sameOctets := m.Octets != nil && bytes.Equal(value, m.Octets)
	if !m.left && (sameOctets || bytes.EqualFold(value, m.Part)) {
		m.recordMatch("relay-id", true)
	}
}

// matchHostName compares the text with m.name, which ends with a dot. The name without its domain is a whole match, too.
func (m *matcher) matchHostName() {
	name := m.toLower(m.name)
	if i := bytes.Index(name, m.Part); i >= 0 && len(name) > 1 {
		m.recordMatch("host-name", i == 0 && (len(name) == len(m.Part) || name[len(m.Part)] == '.'))
	}
}

// toLower returns a value in lower case. The result is valid until the next call.
func (m *matcher) toLower(value []byte) []byte {
	if !m.ascii {
		return bytes.ToLower(value) // it allocates, but few people search for such a text
	}
	m.lower = append(m.lower[:0], value...)
	for i, c := range m.lower {
		if 'A' <= c && c <= 'Z' {
			m.lower[i] = c + 'a' - 'A'
		}
	}
	return m.lower
}
