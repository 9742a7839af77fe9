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

// A customer may have a DHCPv4 client and a DHCPv6 client, and the state does not link them. A search links them by their traits: the
// identifiers that both have.

// maxClientsPerTrait is how many clients of one family may share a trait. A trait with more clients does not identify a customer. For
// example, some switches send their own MAC address as the remote-id of all ports.
const maxClientsPerTrait = 8

// A trait is an identifier that a client may share with a client of the other address family. A trait is encoded as one of these constants,
// which gives its kind, followed by its value.
const (
	traitMAC      = 'm'
	traitDUID     = 'd'
	traitRemoteID = 'r' // the value is the remote-id without its enterprise number
	traitPort     = 'p' // the value is the relay-id with its length, then the interface-id or circuit-id; port names are unique only within one relay
)

// describeTrait returns a text for people, which says that two clients share the trait.
func describeTrait(trait string) string {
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

// traitReader reads the traits of clients, without allocating.
type traitReader struct {
	buf  []byte
	each func(trait []byte)
}

func (t *traitReader) emit(kind byte, value []byte) {
	if len(value) > 0 {
		t.buf = append(append(t.buf[:0], kind), value...)
		t.each(t.buf)
	}
}

func (t *traitReader) emitMAC(m clientinfo.MACAddress, ok bool) {
	if ok {
		t.emit(traitMAC, m[:])
	}
}

func (t *traitReader) emitPort(relayID, port []byte) {
	if len(relayID) > 0 && len(relayID) <= binding.MaxDUID && len(port) > 0 {
		t.buf = append(append(append(t.buf[:0], traitPort, byte(len(relayID))), relayID...), port...)
		t.each(t.buf)
	}
}

// readClient calls t.each with each trait of a client, perhaps more than once. It reads the leases in force, or if there are none, the lease
// that ended last. It skips other ended leases, because another customer may now be on their port.
func (t *traitReader) readClient(c *binding.Client) {
	live := slices.ContainsFunc(c.Entries, func(e binding.Entry) bool { return e.State == binding.Active })
	newest := slices.MaxFunc(c.Entries, func(x, y binding.Entry) int { return cmp.Compare(x.Change, y.Change) }).Change
	for i := range c.Entries {
		switch e := &c.Entries[i]; {
		case live && e.State != binding.Active || !live && e.Change != newest:
		case e.Prefix.Addr().Is4():
			t.readLease4(binding.ReadLease4(netip.Addr{}, c.DUID, e.Options))
		default:
			t.readLease6(c.DUID, e)
		}
	}
}

func (t *traitReader) readLease4(l binding.Lease4) {
	t.emit(traitMAC, l.HardwareAddress)
	t.emit(traitDUID, clientinfo.DUIDOfClientID(l.ClientID))
	t.emit(traitRemoteID, l.ID(binding.ByRemoteID))
	t.emitPort(l.ID(binding.ByRelayID), binding.SubOption(l.RelayAgentInfo, binding.SubOptionCircuitID))
}

func (t *traitReader) readLease6(duid []byte, e *binding.Entry) {
	t.emit(traitDUID, duid)
	t.emitMAC(clientinfo.MACOfDUID(duid))
	t.emitMAC(clientinfo.MACOfOption(clientinfo.FindOption(e.Options, dhcpv6.OptionClientLinkLayer)))
	var peer netip.Addr
	for l := range e.Chain.Levels {
		t.emitMAC(clientinfo.MACOfOption(clientinfo.FindOption(l.Options, dhcpv6.OptionClientLinkLayer)))
		t.emit(traitRemoteID, clientinfo.WithoutEnterprise(clientinfo.FindOption(l.Options, dhcpv6.OptionRemoteID)))
		for relayID := range e.Chain.RelayIDs { // an access node names the port, and the router behind it has the relay-id
			t.emitPort(relayID, clientinfo.FindOption(l.Options, dhcpv6.OptionInterfaceID))
		}
		peer = l.Peer
	}
	t.emitMAC(clientinfo.MACOfAddress(peer))
}

// customerFinder finds the clients of the other family that share a trait with the clients that a search has found.
type customerFinder struct {
	view    binding.View
	sharing map[string]*[2][]hit // for each trait, the clients that have it, by family. A list holds at most maxClientsPerTrait+1 clients
	traits  [][]string           // the traits of each client that was found
	wanted  []binding.Family     // for each client that was found, the address family in which to look for related clients
}

// newCustomerFinder collects the traits of the clients that were found. It collects none if there are many clients, because then the search
// is not for one customer.
func newCustomerFinder(view binding.View, found []hit) *customerFinder {
	x := &customerFinder{view: view, sharing: map[string]*[2][]hit{}}
	if len(found) > clientinfo.MaxWhole {
		return x
	}
	for _, h := range found {
		var own []string
		c, seen := h.read(view), map[string]bool{}
		(&traitReader{each: func(trait []byte) {
			if !seen[string(trait)] {
				t := string(trait)
				own, seen[t], x.sharing[t] = append(own, t), true, new([2][]hit)
			}
		}}).readClient(&c)
		x.traits, x.wanted = append(x.traits, own), append(x.wanted, binding.IPv4-h.family)
	}
	return x
}

// needsScan reports whether a scan for related clients is useful: the view has clients in the other address family than a found client.
func (x *customerFinder) needsScan() bool {
	return slices.ContainsFunc(x.wanted, func(f binding.Family) bool {
		return x.view.Select(binding.Query{Ended: true, Family: f}).Next(new(binding.Client))
	})
}

// scan finds the clients that have the collected traits. It reads both address families, because a trait is ignored if too many clients of
// either family share it. It returns false if ctx ends first.
func (x *customerFinder) scan(ctx context.Context) (complete bool) {
	var client *binding.Client
	t := traitReader{each: func(trait []byte) {
		all := x.sharing[string(trait)]
		if all == nil {
			return
		}
		h := hit{link: client.Link, duid: client.DUID, family: familyOf(client), match: match{field: clientinfo.MatchedRelated}}
		if list := &all[h.family]; len(*list) <= maxClientsPerTrait && !slices.ContainsFunc(*list, h.sameClient) {
			h.duid = bytes.Clone(h.duid)
			*list = append(*list, h)
		}
	}}
	return walk(ctx, x.view, binding.AnyFamily, func(c *binding.Client) bool {
		client = c
		t.readClient(c)
		return true
	})
}

// relation records that two clients belong to the same customer. one and other are their indexes in the list of results.
type relation struct {
	one, other int
	reason     string
}

// addRelated returns the found clients, followed by the other clients of the same customers. The relations say which clients belong together, and why.
func (x *customerFinder) addRelated(found []hit) (all []hit, relations []relation) {
	all = found
	for i, own := range x.traits {
		for _, trait := range own {
			sharing := x.sharing[trait]
			if max(len(sharing[binding.IPv6]), len(sharing[binding.IPv4])) > maxClientsPerTrait {
				continue
			}
			for _, h := range sharing[x.wanted[i]] {
				j := slices.IndexFunc(all, h.sameClient)
				if j < 0 && len(all) > maxClients { // the answer is cut short anyway
					continue
				}
				if j < 0 {
					j, all = len(all), append(all, h)
				}
				relations = append(relations, relation{i, j, describeTrait(trait)}, relation{j, i, describeTrait(trait)})
			}
		}
	}
	return all, relations
}

// addRelations adds the relations to the clients of an answer. It skips relations to clients that did not fit into the answer.
func addRelations(clients []*adminv1.FoundClient, relations []relation) {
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
