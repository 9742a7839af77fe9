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

// match is what of a client has matched a text.
type match struct {
	field string // empty: nothing
	whole bool   // the text is the whole value, not only a part
}

// matcher compares clients with a text, without allocating.
type matcher struct {
	*searchtext.Text
	ascii       bool   // whether the text is
	name, lower []byte // room for a host name, and for a value in lower case
	best        match  // of the present client
}

func newMatcher(t *searchtext.Text) *matcher {
	return &matcher{Text: t, ascii: !slices.ContainsFunc(t.Part, func(c byte) bool { return c >= utf8.RuneSelf })}
}

// client returns the best match in a client's leases and ends.
func (m *matcher) client(c *binding.Client) match {
	m.best = match{}
	if familyOf(c) == binding.IPv4 {
		m.client4(c)
		return m.best
	}
	m.macAddress(clientinfo.MACOfDUID(c.DUID))
	m.inOctets("duid", c.DUID)
	var before binding.Entry // the leases of a client mostly have the same relays and options
	for i := range c.Entries {
		e := &c.Entries[i]
		if m.Prefix.IsValid() && m.Prefix.Overlaps(e.Prefix) {
			m.note(clientinfo.FieldOf(e.Kind == binding.PD), m.Prefix == e.Prefix)
		}
		if !bytes.Equal(e.Chain, before.Chain) {
			m.chain(e.Chain)
		}
		if !bytes.Equal(e.Options, before.Options) {
			m.options(e.Options)
		}
		before.Chain, before.Options = e.Chain, e.Options
	}
	return m.best
}

func (m *matcher) client4(c *binding.Client) {
	for i := range c.Entries {
		e := &c.Entries[i]
		if m.Prefix.Contains(e.Prefix.Addr()) {
			m.note("address", false)
		}
		l := binding.ReadLease4(e.Prefix.Addr(), c.DUID, e.Options)
		m.inOctets("mac", l.HardwareAddress)
		m.inOctets("client-id", clientinfo.DUIDOfClientID(l.ClientID))
		m.identifier("client-id", l.ClientID)
		m.name = append(append(m.name[:0], l.HostName...), '.')
		m.inHostName()
		for code, value := range binding.SubOptions(l.RelayAgentInfo) {
			switch code {
			case binding.SubOptionCircuitID:
				m.identifier("circuit-id", value)
			case binding.SubOptionRemoteID:
				m.identifier("remote-id", value)
			case binding.SubOptionRelayID:
				m.relayID(value)
			case clientinfo.SubOptionSubscriberID:
				m.identifier("subscriber-id", value)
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

func (m *matcher) note(field string, whole bool) {
	if m.best.field == "" || whole && !m.best.whole {
		m.best = match{field, whole}
	}
}

func (m *matcher) chain(c binding.Chain) {
	var peer netip.Addr
	m.sameAddress("relay-address", c.Sender())
	for l := range c.Levels {
		m.sameAddress("relay-address", peer) // the peer of the level before is this level's relay
		m.sameAddress("relay-address", l.Link)
		m.options(l.Options)
		peer = l.Peer
	}
	m.sameAddress("peer-address", peer)
	m.macAddress(clientinfo.MACOfAddress(peer))
}

func (m *matcher) options(options []byte) {
	for code, value := range binding.Options(options) {
		switch dhcpv6.OptionCode(code) {
		case dhcpv6.OptionClientLinkLayer:
			m.macAddress(clientinfo.MACOfOption(value))
		case dhcpv6.OptionInterfaceID:
			m.identifier("interface-id", value)
		case dhcpv6.OptionRemoteID:
			m.identifier("remote-id", clientinfo.WithoutEnterprise(value))
		case dhcpv6.OptionRelayID:
			m.relayID(value)
		case dhcpv6.OptionSubscriberID:
			m.identifier("subscriber-id", value)
		case dhcpv6.OptionClientFQDN:
			m.name = append(clientinfo.AppendHostName(m.name[:0], value), '.')
			m.inHostName()
		}
	}
}

func (m *matcher) sameAddress(field string, a netip.Addr) {
	if a.IsValid() && a == m.Address && !a.IsUnspecified() {
		m.note(field, true)
	}
}

func (m *matcher) macAddress(a clientinfo.MACAddress, ok bool) {
	if ok {
		m.inOctets("mac", a[:])
	}
}

func (m *matcher) inOctets(field string, value []byte) {
	if m.Octets != nil && bytes.Contains(value, m.Octets) {
		m.note(field, len(value) == len(m.Octets))
	}
}

func (m *matcher) identifier(field string, value []byte) {
	m.inOctets(field, value)
	if len(value) >= len(m.Part) && bytes.Contains(m.toLower(value), m.Part) {
		m.note(field, len(value) == len(m.Part))
	}
}

// relayID matches only the whole id: a part of it would bring all clients of many relays.
func (m *matcher) relayID(value []byte) {
	if bytes.EqualFold(value, m.Part) || m.Octets != nil && bytes.Equal(value, m.Octets) {
		m.note("relay-id", true)
	}
}

// inHostName compares m.name, which ends with a dot. It counts a name without its domain as whole, too.
func (m *matcher) inHostName() {
	name := m.toLower(m.name)
	if i := bytes.Index(name, m.Part); i >= 0 && len(name) > 1 {
		m.note("host-name", i == 0 && (len(name) == len(m.Part) || name[len(m.Part)] == '.'))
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
