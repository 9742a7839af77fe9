package search

import (
	"bytes"
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// A customer may have a DHCPv4 client and a DHCPv6 client, and the state does not link them. A search links them by their traits: the
// identifiers that both have. Only this file decides who is one customer. Commands and the web page follow the relations in its answer.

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
	buf   []byte
	lease *binding.Entry // the lease that is being read
	each  func(trait []byte)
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
	live := isLive(c)
	newest := slices.MaxFunc(c.Entries, func(x, y binding.Entry) int { return cmp.Compare(x.Change, y.Change) }).Change
	for i := range c.Entries {
		t.lease = &c.Entries[i]
		switch e := t.lease; {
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

// sharer is a client that has a trait.
type sharer struct {
	hit
	port, remoteID string // of the lease that has the trait
	shown          bool   // whether it may be in the answer
}

// sharers are the clients that have one trait, by family. A list holds at most maxClientsPerTrait+1 clients.
type sharers [2][]sharer

// customerFinder finds the clients that are the same customers as the clients that a search has found.
type customerFinder struct {
	view    binding.View
	relay   *admin.RelayLeases     // if set, only the clients behind this relay are added
	traits  map[clientKey][]string // of each client that was found
	sharing map[string]*sharers    // by trait
}

func newCustomerFinder(view binding.View, relay *admin.RelayLeases) *customerFinder {
	return &customerFinder{view: view, relay: relay, traits: map[clientKey][]string{}, sharing: map[string]*sharers{}}
}

// collectTraits notes the traits of the clients that were found. It reports whether a scan is useful: the view has clients in the other address
// family than a found client.
func (x *customerFinder) collectTraits(found []hit) (needsScan bool) {
	var exists [2]bool
	for _, f := range []binding.Family{binding.IPv6, binding.IPv4} {
		exists[f] = x.view.Select(binding.Query{Ended: true, Family: f}).Next(new(binding.Client))
	}
	for _, h := range found {
		if !exists[binding.IPv4-h.family] {
			continue
		}
		var own []string
		c, seen := h.read(x.view), map[string]bool{}
		(&traitReader{each: func(trait []byte) {
			if !seen[string(trait)] {
				t := string(trait)
				own, seen[t], x.sharing[t] = append(own, t), true, new(sharers)
			}
		}}).readClient(&c)
		x.traits[h.key()] = own
	}
	return len(x.sharing) > 0
}

// scan finds the clients that have the collected traits. It reads both address families, because a trait is ignored if too many clients of
// either family share it. It returns false if ctx ends first.
func (x *customerFinder) scan(ctx context.Context) (complete bool) {
	var c *binding.Client
	var t traitReader
	t.each = func(trait []byte) {
		all := x.sharing[string(trait)]
		if all == nil {
			return
		}
		list := &all[familyOf(c)]
		if len(*list) > maxClientsPerTrait || slices.ContainsFunc(*list, func(s sharer) bool { return s.link == c.Link && bytes.Equal(s.duid, c.DUID) }) {
			return
		}
		h := hit{link: c.Link, duid: bytes.Clone(c.DUID), family: familyOf(c), match: match{field: clientinfo.MatchedRelated}, live: isLive(c)}
		line := leaseevent.LineOf(h.family == binding.IPv4, t.lease.Chain, t.lease.Options)
		*list = append(*list, sharer{h, string(line.Port), string(line.RemoteID), x.relay == nil || isBehind(c, x.relay)})
	}
	return walk(ctx, x.view, binding.Query{}, func(next *binding.Client) bool {
		c = next
		t.readClient(c)
		return true
	})
}

// joinedBy returns the clients that one of its traits makes the same customer as h, including h. Both lists are empty if there are none in the
// other family.
func (x *customerFinder) joinedBy(h hit, trait string) (joined sharers) {
	ofLine := trait[0] == traitRemoteID || trait[0] == traitPort
	for family, all := range x.sharing[trait] {
		if len(all) > maxClientsPerTrait {
			return sharers{}
		}
		list := slices.Clone(all)
		if ofLine {
			// When a client has gone, its line may be given to another customer.
			list = slices.DeleteFunc(list, func(s sharer) bool { return s.live != h.live })
			if slices.ContainsFunc(list, func(s sharer) bool { return s.port != list[0].port || s.remoteID != list[0].remoteID }) {
				return sharers{} // it names a switch or an uplink, and no line
			}
		}
		if joined[family] = slices.DeleteFunc(list, func(s sharer) bool { return !s.shown }); len(joined[family]) == 0 {
			return sharers{}
		}
	}
	return joined
}

// relation records that two clients belong to the same customer. one and other are their indexes in the list of results.
type relation struct {
	one, other int
	reason     string
}

// selectCustomers returns the found clients of the first customers, followed by the other clients of these. The relations say which clients
// belong together, and why. more is true if customers were left out.
func (x *customerFinder) selectCustomers(found []hit, most int) (all []hit, relations []relation, more bool) {
	type join struct {
		sharers
		reason string
	}
	var joins []join
	var related []hit
	selected := map[clientKey]bool{}
	for _, h := range found {
		if !selected[h.key()] {
			if most == 0 {
				continue
			}
			most, selected[h.key()] = most-1, true
		}
		for _, trait := range x.traits[h.key()] {
			joined := x.joinedBy(h, trait)
			joins = append(joins, join{joined, describeTrait(trait)})
			for _, s := range slices.Concat(joined[:]...) {
				related, selected[s.key()] = append(related, s.hit), true
			}
		}
	}
	index := map[clientKey]int{}
	for _, h := range slices.Concat(found, related) {
		if _, listed := index[h.key()]; !selected[h.key()] {
			more = true
		} else if !listed {
			index[h.key()], all = len(all), append(all, h)
		}
	}
	for _, j := range joins {
		for _, six := range j.sharers[binding.IPv6] {
			for _, four := range j.sharers[binding.IPv4] {
				a, b := index[six.key()], index[four.key()]
				relations = append(relations, relation{a, b, j.reason}, relation{b, a, j.reason})
			}
		}
	}
	return all, relations, more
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
