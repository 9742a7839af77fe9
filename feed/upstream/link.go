package upstream

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// linkChanges returns the changes that define the configured links.
func (c *Config) linkChanges() []*ingestv1.Change {
	var out []*ingestv1.Change
	for i := range c.Links {
		l := &c.Links[i]
		if len(l.Prefixes) == 0 {
			continue
		}
		d := &ingestv1.Link{Label: l.Name, Names: []string{l.Name}, AddressPools: binding.FormatRanges(l.AddressPools)}
		for _, p := range l.Prefixes {
			d.Prefixes = append(d.Prefixes, p.String())
		}
		for _, a := range l.Relays {
			d.Relays = append(d.Relays, a.String())
		}
		out = append(out, &ingestv1.Change{Change: &ingestv1.Change_DefineLink{DefineLink: d}})
	}
	return out
}

// linkName returns the name by which leases refer to a link. It returns "" for noLink, and for a link that is not defined in the cluster.
func (c *Config) linkName(link int16) string {
	if link == noLink || len(c.Links[link].Prefixes) == 0 {
		return ""
	}
	return c.Links[link].Name
}

// findLink sets m.on to the client's link. It takes the first of these that exists: the link of the query, the known link of one of the
// client's bindings, the configured link with the client's address, and the configured link with the link-address nearest to the client.
func (t *changeWriter) findLink(m *message) {
	s := t.source
	if m.on = int16(m.link); m.on != noLink {
		return
	}
	for i := range t.reported {
		if n := &t.reported[i]; n.sameClient && n.old.link != noLink {
			m.on = n.old.link
			return
		}
	}
	for _, a := range m.Addresses {
		if m.on = s.config.linkWith(a.Address); m.on != noLink {
			return
		}
	}
	for i := len(m.Relay.Levels) - 1; m.HasRelay && i >= 0; i-- {
		a := m.Relay.Levels[i].Link
		if a.IsUnspecified() || a.IsLinkLocalUnicast() || a.IsMulticast() || a.IsLoopback() {
			continue // no address of a link (RFC 8415 13.1)
		}
		m.on = s.config.linkWith(a)
		return
	}
}

// linkWith returns the index of the configured link with the longest prefix that contains the address a. If no prefix matches, it returns a link that
// lists the address in Relays, or noLink.
func (c *Config) linkWith(a netip.Addr) int16 {
	link, bits := int16(noLink), -1
	for i := range c.Links {
		for _, p := range c.Links[i].Prefixes {
			if p.Contains(a) && p.Bits() > bits {
				link, bits = int16(i), p.Bits()
			}
		}
		for _, r := range c.Links[i].Relays {
			if r == a && bits < 0 {
				link = int16(i)
			}
		}
	}
	return link
}
