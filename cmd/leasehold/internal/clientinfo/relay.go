package clientinfo

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Hop is one relay on a client's path. Its identifiers are text where they are text, and otherwise 0x and hex.
type Hop struct {
	Name         string     `json:"name,omitempty"`   // in the policy
	Address      netip.Addr `json:"address,omitzero"` // from which it sent the client's message
	Link         netip.Addr `json:"link,omitzero"`    // its link-address; an access node (RFC 6221) has none
	RelayID      string     `json:"relay_id,omitempty"`
	InterfaceID  string     `json:"interface_id,omitempty"`
	RemoteID     string     `json:"remote_id,omitempty"`
	Enterprise   uint32     `json:"enterprise,omitempty"` // of the remote-id
	SubscriberID string     `json:"subscriber_id,omitempty"`
	CircuitID    string     `json:"circuit_id,omitempty"` // DHCPv4's interface-id
}

// Path is the relays of a lease, from the client to the DHCP server.
type Path []Hop

// PathOf decodes the relay chain of a lease, or its option 82. names has the names of the chain's relays, as far as they are known.
func PathOf(b *adminv1.Binding, names []string) Path {
	if info := b.GetIpv4().GetRelayAgentInfo(); len(info) > 0 {
		return Path{hopOfOption82(info, strings.Join(names, ""))}
	}
	c := binding.Chain(b.GetRelayChain())
	path, from := Path{}, c.Sender()
	for l := range c.Levels {
		remote := FindOption(l.Options, dhcpv6.OptionRemoteID)
		h := Hop{
			Address: zeroIfUnspecified(from), Link: zeroIfUnspecified(l.Link), RelayID: binding.FormatDUID(FindOption(l.Options, dhcpv6.OptionRelayID)),
			InterfaceID: Printable(FindOption(l.Options, dhcpv6.OptionInterfaceID)), RemoteID: Printable(WithoutEnterprise(remote)),
			SubscriberID: Printable(FindOption(l.Options, dhcpv6.OptionSubscriberID)),
		}
		if h.RemoteID != "" {
			h.Enterprise = binary.BigEndian.Uint32(remote)
		}
		if len(path) < len(names) {
			h.Name = names[len(path)]
		}
		path, from = append(path, h), l.Peer
	}
	slices.Reverse(path)
	return path
}

// hopOfOption82 decodes option 82 into a Hop. The Hop has no address, because DHCP servers do not store the address of the relay.
func hopOfOption82(info []byte, name string) Hop {
	return Hop{
		Name: name, RelayID: binding.FormatDUID(binding.SubOption(info, binding.SubOptionRelayID)), CircuitID: Printable(binding.SubOption(info, binding.SubOptionCircuitID)),
		RemoteID: Printable(binding.SubOption(info, binding.SubOptionRemoteID)), SubscriberID: Printable(binding.SubOption(info, SubOptionSubscriberID)),
	}
}

func zeroIfUnspecified(a netip.Addr) netip.Addr {
	if a.IsUnspecified() {
		return netip.Addr{}
	}
	return a
}

// Relay returns the router that has the client's route: the relay nearest to the client that gives a link-address. name is its name in the
// policy. Both results are empty if there is no relay data.
func (p Path) Relay() (name, address string) {
	if len(p) == 0 {
		return "", ""
	}
	h := p[max(0, slices.IndexFunc(p, func(h Hop) bool { return h.Link.IsValid() }))]
	if a := cmp.Or(h.Link, h.Address); a.IsValid() {
		address = a.String()
	}
	return h.Name, address
}

// Line returns the identifiers of the subscriber's line: the interface-id or circuit-id, and the remote-id, that are nearest to the client.
func (p Path) Line() (interfaceID, remoteID string) {
	for _, h := range p {
		interfaceID, remoteID = cmp.Or(interfaceID, h.InterfaceID, h.CircuitID), cmp.Or(remoteID, h.RemoteID)
	}
	return interfaceID, remoteID
}

// RelayName returns the name of the router that has the client's route, or else its address.
func (p Path) RelayName() string { return cmp.Or(p.Relay()) }

// Port returns the interface-id or circuit-id that is nearest to the client.
func (p Path) Port() string {
	port, _ := p.Line()
	return port
}

// RemoteID returns the remote-id that is nearest to the client.
func (p Path) RemoteID() string {
	_, id := p.Line()
	return id
}

// RelayNames knows the relays of a policy by their relay-ids and addresses. The zero value knows none.
type RelayNames struct {
	byID      map[string]string // relay names by relay-id, as Printable formats it
	byAddress bart.Table[string]
}

// NewRelayNames indexes the relays of a checked policy.
func NewRelayNames(p config.Policy) *RelayNames {
	n := &RelayNames{}
	for _, r := range p.Relays {
		n.Add(r.Name, r.RelayIDBytes(), r.Prefixes()...)
	}
	return n
}

// Add records the name of a relay under its relay-id and its addresses. The relay-id may be empty.
func (n *RelayNames) Add(name string, relayID []byte, addresses ...netip.Prefix) {
	if n.byID == nil {
		n.byID = map[string]string{}
	}
	if len(relayID) > 0 {
		n.byID[Printable(relayID)] = name
	}
	for _, prefix := range addresses {
		n.byAddress.Insert(prefix, name)
	}
}

// OfEvent returns the name of the relay that the lease in an event came through, or "" if that relay is not known.
func (n *RelayNames) OfEvent(l EventLease) string {
	link, _ := netip.ParseAddr(l.Relay) // an IPv4 lease has no relay address; "link" is then the zero Addr
	return cmp.Or(n.byID[l.RelayID], n.At(link))
}

// Of returns a name for each level of a lease's relay chain, or for its option 82. The name is empty if the relay is not in the policy.
func (n *RelayNames) Of(b *adminv1.Binding) (names []string) {
	if info := b.GetIpv4().GetRelayAgentInfo(); len(info) > 0 {
		return []string{n.byID[Printable(binding.SubOption(info, binding.SubOptionRelayID))]}
	}
	c := binding.Chain(b.GetRelayChain())
	from := c.Sender()
	for l := range c.Levels {
		names = append(names, cmp.Or(n.byID[Printable(FindOption(l.Options, dhcpv6.OptionRelayID))], n.At(from), n.At(l.Link)))
		from = l.Peer
	}
	return names
}

// At returns the name of the relay with the address a, or "" if no such relay is known.
func (n *RelayNames) At(a netip.Addr) string {
	if a.IsUnspecified() || a.IsLinkLocalUnicast() { // many relays may have the same address
		return ""
	}
	name, _ := n.byAddress.Lookup(a)
	return name
}
