package search

import (
	"bytes"
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// A customer has a DHCPv4 client and a DHCPv6 client, and nothing in the state joins them. A search does, by what both have.

// mostSharing is how many clients of one family may have a trait. With more it names no customer: some switches send their own MAC address as
// remote-id, for all ports.
const mostSharing = 8

// A trait is something that a client may share with one of the other family: one of these octets, then its value.
const (
	traitMAC      = 'm'
	traitDUID     = 'd'
	traitRemoteID = 'r' // without the enterprise number
	traitPort     = 'p' // length and value of the relay-id, then interface-id or circuit-id: ports of different relays have the same names
)

// reasonOf says for people that two clients share a trait.
func reasonOf(trait string) string {
	value := []byte(trait[1:])
	switch trait[0] {
	case traitMAC:
		return "the same MAC address " + binding.FormatDUID(value)
	case traitDUID:
		return "the same DUID, which is in the DHCPv4 client-id (RFC 4361)"
	case traitRemoteID:
		return "the same remote-id " + clientinfo.Printable(value)
	}
	return "the same port " + clientinfo.Printable(value[1+int(value[0]):]) + " of the same relay"
}

// traits reads the traits of clients, without allocating.
type traits struct {
	room []byte
	each func(trait []byte)
}

func (t *traits) has(kind byte, value []byte) {
	if len(value) > 0 {
		t.room = append(append(t.room[:0], kind), value...)
		t.each(t.room)
	}
}

func (t *traits) mac(m clientinfo.MACAddress, ok bool) {
	if ok {
		t.has(traitMAC, m[:])
	}
}

func (t *traits) port(relayID, port []byte) {
	if len(relayID) > 0 && len(relayID) <= binding.MaxDUID && len(port) > 0 {
		t.room = append(append(append(t.room[:0], traitPort, byte(len(relayID))), relayID...), port...)
		t.each(t.room)
	}
}

// of calls t.each with the traits of a client, perhaps more than once. They are those of its leases in force; without any, those of its newest
// end. Another customer may be on a port that it has left.
func (t *traits) of(c *binding.Client) {
	live := slices.ContainsFunc(c.Entries, func(e binding.Entry) bool { return e.State == binding.Active })
	newest := slices.MaxFunc(c.Entries, func(x, y binding.Entry) int { return cmp.Compare(x.Change, y.Change) }).Change
	for i := range c.Entries {
		switch e := &c.Entries[i]; {
		case live && e.State != binding.Active || !live && e.Change != newest:
		case e.Prefix.Addr().Is4():
			t.of4(binding.ReadLease4(netip.Addr{}, c.DUID, e.Options))
		default:
			t.of6(c.DUID, e)
		}
	}
}

func (t *traits) of4(l binding.Lease4) {
	t.has(traitMAC, l.HardwareAddress)
	t.has(traitDUID, clientinfo.DUIDOfClientID(l.ClientID))
	t.has(traitRemoteID, l.ID(binding.ByRemoteID))
	t.port(l.ID(binding.ByRelayID), binding.SubOption(l.RelayAgentInfo, binding.SubOptionCircuitID))
}

func (t *traits) of6(duid []byte, e *binding.Entry) {
	t.has(traitDUID, duid)
	t.mac(clientinfo.MACOfDUID(duid))
	t.mac(clientinfo.MACOfOption(clientinfo.FindOption(e.Options, dhcpv6.OptionClientLinkLayer)))
	var peer netip.Addr
	for l := range e.Chain.Levels {
		t.mac(clientinfo.MACOfOption(clientinfo.FindOption(l.Options, dhcpv6.OptionClientLinkLayer)))
		t.has(traitRemoteID, clientinfo.WithoutEnterprise(clientinfo.FindOption(l.Options, dhcpv6.OptionRemoteID)))
		for relayID := range e.Chain.RelayIDs { // an access node names the port, and the router behind it has the relay-id
			t.port(relayID, clientinfo.FindOption(l.Options, dhcpv6.OptionInterfaceID))
		}
		peer = l.Peer
	}
	t.mac(clientinfo.MACOfAddress(peer))
}

// customers finds, for the clients that a search has found, those of the other family that share a trait with them.
type customers struct {
	view    binding.View
	sharing map[string]*[2][]hit // by trait of a client that was found, and by family: who has it; at most one more than mostSharing
	traits  [][]string           // of the clients that were found
	wanted  []binding.Family     // the other families
}

// newCustomers prepares for the clients that were found. If these are many, nobody is looking at one customer.
func newCustomers(view binding.View, found []hit) *customers {
	x := &customers{view: view, sharing: map[string]*[2][]hit{}}
	if len(found) > clientinfo.MaxWhole {
		return x
	}
	for _, h := range found {
		var own []string
		c, seen := h.read(view), map[string]bool{}
		(&traits{each: func(trait []byte) {
			if !seen[string(trait)] {
				t := string(trait)
				own, seen[t], x.sharing[t] = append(own, t), true, new([2][]hit)
			}
		}}).of(&c)
		x.traits, x.wanted = append(x.traits, own), append(x.wanted, binding.IPv4-h.family)
	}
	return x
}

// worthScan reports whether there is any client of the other family.
func (x *customers) worthScan() bool {
	return slices.ContainsFunc(x.wanted, func(f binding.Family) bool {
		return x.view.Select(binding.Query{Ended: true, Family: f}).Next(new(binding.Client))
	})
}

// scan reads all clients, also those of the same family: a trait may be common only there. It is false if ctx has ended before.
func (x *customers) scan(ctx context.Context) (complete bool) {
	var client *binding.Client
	t := traits{each: func(trait []byte) {
		all := x.sharing[string(trait)]
		if all == nil {
			return
		}
		h := hit{link: client.Link, duid: client.DUID, family: familyOf(client), match: match{field: clientinfo.MatchedRelated}}
		if list := &all[h.family]; len(*list) <= mostSharing && !slices.ContainsFunc(*list, h.is) {
			h.duid = bytes.Clone(h.duid)
			*list = append(*list, h)
		}
	}}
	return walk(ctx, x.view, binding.AnyFamily, func(c *binding.Client) bool {
		client = c
		t.of(c)
		return true
	})
}

// relation says that two clients of a list belong together.
type relation struct {
	one, other int
	reason     string
}

// join appends to the clients that were found those that belong to them, and says why they do.
func (x *customers) join(found []hit) (all []hit, relations []relation) {
	all = found
	for i, own := range x.traits {
		for _, trait := range own {
			sharing := x.sharing[trait]
			if max(len(sharing[binding.IPv6]), len(sharing[binding.IPv4])) > mostSharing {
				continue
			}
			for _, h := range sharing[x.wanted[i]] {
				j := slices.IndexFunc(all, h.is)
				if j < 0 && len(all) > maxClients { // the answer is cut short anyway
					continue
				}
				if j < 0 {
					j, all = len(all), append(all, h)
				}
				relations = append(relations, relation{i, j, reasonOf(trait)}, relation{j, i, reasonOf(trait)})
			}
		}
	}
	return all, relations
}

// relate adds the relations to the clients of an answer, which may lack the last ones of the list.
func relate(clients []*adminv1.FoundClient, relations []relation) {
	for _, r := range relations {
		if max(r.one, r.other) >= len(clients) {
			continue
		}
		c := clients[r.one]
		i := slices.IndexFunc(c.Related, func(x *adminv1.Relation) bool { return int(x.Client) == r.other })
		if i < 0 {
			i, c.Related = len(c.Related), append(c.Related, &adminv1.Relation{Client: uint32(r.other)})
		}
		if x := c.Related[i]; len(x.Reasons) < maxLeases && !slices.Contains(x.Reasons, r.reason) {
			x.Reasons = append(x.Reasons, r.reason)
		}
	}
}
