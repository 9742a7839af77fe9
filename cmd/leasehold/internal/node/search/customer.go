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

// A customer may have a DHCPv4 client and a DHCPv6 client, and the store does not record that they belong together. A search links them by their traits,
// which are the identifiers that both clients have. Only this file decides which clients are one customer. Commands and the web page use the relations in
// the answer of the search.
//
// Clients are first joined by their device, that is, by a MAC address or DUID (byDevice). A client that has no such partner may be joined by its access
// line, that is, by a port or remote-id (byLine). If the evidence is unclear, the clients stay separate. Showing another person's client on a customer's
// page is worse than showing one customer as two.

// maxClientsPerTrait is how many clients of one family may share a trait. A trait with more clients does not identify a customer. For
// example, some devices leave the factory with the same MAC address.
const maxClientsPerTrait = 8

// A trait is an identifier that a client may share with a client of the other address family. A trait is encoded as one of these constants,
// which gives its kind, followed by its value.
const (
	traitMAC      = 'm'
	traitDUID     = 'd'
	traitRemoteID = 'r' // the value is the remote-id without its enterprise number
	traitPort     = 'p' // the value is the relay-id with its length, then the interface-id or circuit-id; port names are unique only within one relay
)

// namesLine reports whether a trait identifies a customer's access line (a remote-id or a port). The other traits identify a device.
func namesLine(trait string) bool { return trait[0] == traitRemoteID || trait[0] == traitPort }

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

// readClient calls t.each with each trait of a client, including the traits of leases that have ended. The same trait may be passed more than once.
func (t *traitReader) readClient(c *binding.Client) {
	for i := range c.Entries {
		if t.lease = &c.Entries[i]; t.lease.Prefix.Addr().Is4() {
			t.readLease4(binding.ReadLease4(netip.Addr{}, c.DUID, t.lease.Options))
		} else {
			t.readLease6(c.DUID, t.lease)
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

// line identifies the access line through which a client got a lease. A field is empty if its value is not known.
type line struct {
	port, remoteID string
	relayIDs       []string // an IPv6 lease may have one for each of its relays
}

func lineOf(e *binding.Entry) line {
	ipv4 := e.Prefix.Addr().Is4()
	l := leaseevent.LineOf(ipv4, e.Chain, e.Options)
	out := line{port: string(l.Port), remoteID: string(l.RemoteID)}
	if ipv4 && len(l.RelayID) > 0 {
		out.relayIDs = []string{string(l.RelayID)}
	}
	for id := range e.Chain.RelayIDs {
		out.relayIDs = append(out.relayIDs, string(id))
	}
	return out
}

// contradicts reports whether the two lines differ in a field that is known for both.
func (l line) contradicts(o line) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	sameRelay := slices.ContainsFunc(l.relayIDs, func(id string) bool { return slices.Contains(o.relayIDs, id) })
	return differ(l.port, o.port) || differ(l.remoteID, o.remoteID) || len(l.relayIDs) > 0 && len(o.relayIDs) > 0 && !sameRelay
}

// sharer is a client that has a trait.
type sharer struct {
	hit
	// line is the access line of the client's active lease that has the trait. It is nil if only ended leases have the trait.
	line  *line
	shown bool // whether the client may appear in the answer; false if the search is for a relay, and the client is not behind that relay
}

// sharers are the clients that have one trait, by family. A list holds at most maxClientsPerTrait+1 clients.
type sharers [2][]sharer

// customerFinder starts from the clients that a search has found, and finds the other clients that belong to the same customers.
type customerFinder struct {
	view    binding.View
	relay   *admin.RelayLeases // if set, only the clients behind this relay are added
	found   []hit
	traits  map[clientKey][]string // the traits of each found client, and of the other family's client on the same access line
	sharing map[string]*sharers    // for each of these traits, the clients that have it
}

func newCustomerFinder(view binding.View, relay *admin.RelayLeases) *customerFinder {
	return &customerFinder{view: view, relay: relay, traits: map[clientKey][]string{}, sharing: map[string]*sharers{}}
}

// collectTraits records the traits of the found clients. It reports whether a scan for related clients is useful. A scan is useful only if a client was
// found in one address family, and the view has at least one client in the other family.
func (x *customerFinder) collectTraits(found []hit) (needsScan bool) {
	var exists [2]bool
	for _, f := range []binding.Family{binding.IPv6, binding.IPv4} {
		exists[f] = x.view.Select(binding.Query{Ended: true, Family: f}).Next(new(binding.Client))
	}
	for _, h := range found {
		if exists[binding.IPv4-h.family] {
			x.noteTraits(h)
		}
	}
	x.found = found
	return len(x.sharing) > 0
}

func (x *customerFinder) noteTraits(h hit) {
	var own []string
	c, seen := h.read(x.view), map[string]bool{}
	(&traitReader{each: func(trait []byte) {
		if !seen[string(trait)] {
			t := string(trait)
			own, seen[t], x.sharing[t] = append(own, t), true, cmp.Or(x.sharing[t], new(sharers))
		}
	}}).readClient(&c)
	x.traits[h.key()] = own
}

// scan finds the clients that have the collected traits. A found client may share its access line with a client of the other family, its neighbour. scan
// then reads the view a second time, to check whether the neighbour is joined with a third client instead. scan returns false if ctx ends first.
func (x *customerFinder) scan(ctx context.Context) (complete bool) {
	if !x.findSharers(ctx) {
		return false
	}
	known := len(x.sharing)
	for _, h := range x.found {
		if other, joins := x.neighbour(h); len(joins) > 0 {
			x.noteTraits(other)
		}
	}
	return len(x.sharing) == known || x.findSharers(ctx)
}

// findSharers fills x.sharing with the clients that have each collected trait. It reads both address families, because a trait identifies no customer if
// too many clients of either family have it. It returns false if ctx ends first.
func (x *customerFinder) findSharers(ctx context.Context) (complete bool) {
	var c *binding.Client
	var t traitReader
	t.each = func(trait []byte) {
		all := x.sharing[string(trait)]
		if all == nil || len(all[familyOf(c)]) > maxClientsPerTrait {
			return
		}
		list := &all[familyOf(c)]
		i := slices.IndexFunc(*list, func(s sharer) bool { return s.link == c.Link && bytes.Equal(s.duid, c.DUID) })
		if i < 0 {
			h := hit{link: c.Link, duid: bytes.Clone(c.DUID), family: familyOf(c), field: clientinfo.MatchedRelated, live: isLive(c)}
			i, *list = len(*list), append(*list, sharer{hit: h, shown: x.relay == nil || isBehind(c, x.relay)})
		}
		if s := &(*list)[i]; s.line == nil && t.lease.State == binding.Active {
			l := lineOf(t.lease)
			s.line = &l
		}
	}
	return walk(ctx, x.view, binding.Query{}, func(next *binding.Client) bool {
		c = next
		t.readClient(c)
		return true
	})
}

// join is a set of IPv6 and IPv4 clients that are treated as one customer, because they share the trait.
type join struct {
	sharers
	trait string
}

// byDevice returns a join for each MAC address or DUID that the client h shares with clients of the other family. Clients whose leases have ended are
// included.
func (x *customerFinder) byDevice(h hit) (joins []join) {
	for _, trait := range x.traits[h.key()] {
		all := *x.sharing[trait]
		if six, four := len(all[binding.IPv6]), len(all[binding.IPv4]); !namesLine(trait) && min(six, four) > 0 && max(six, four) <= maxClientsPerTrait {
			joins = append(joins, join{all, trait})
		}
	}
	return joins
}

// neighbour returns the only client of the other family that is on the same access line as h. It also returns a join for each trait that shows this. Both
// clients must have an active lease on that line, and their ports, remote-ids and relay-ids must not contradict each other. neighbour returns no joins if
// byDevice finds a partner for h, or if h has several neighbours.
func (x *customerFinder) neighbour(h hit) (other hit, joins []join) {
	if len(x.byDevice(h)) > 0 {
		return hit{}, nil
	}
	for _, trait := range x.traits[h.key()] {
		all := *x.sharing[trait]
		if !namesLine(trait) || len(all[binding.IPv6]) != 1 || len(all[binding.IPv4]) != 1 {
			continue
		}
		own, next := all[h.family][0], all[binding.IPv4-h.family][0]
		if own.line == nil || next.line == nil || own.line.contradicts(*next.line) {
			continue
		}
		if len(joins) > 0 && next.key() != other.key() {
			return hit{}, nil
		}
		other, joins = next.hit, append(joins, join{all, trait})
	}
	return other, joins
}

// byLine returns the joins of h with its neighbour, the other family's client on the same access line. The relation must hold in both directions: byLine
// returns nil unless h is also the neighbour of that client.
func (x *customerFinder) byLine(h hit) []join {
	other, joins := x.neighbour(h)
	if _, back := x.neighbour(other); len(back) == 0 {
		return nil
	}
	return joins
}

// joinsOf returns the joins between h and the other clients of the same customer. It leaves out the clients that must not appear in the answer.
func (x *customerFinder) joinsOf(h hit) (joins []join) {
	for _, j := range slices.Concat(x.byDevice(h), x.byLine(h)) {
		for family, all := range j.sharers {
			j.sharers[family] = slices.DeleteFunc(slices.Clone(all), func(s sharer) bool { return !s.shown })
		}
		if len(j.sharers[binding.IPv6]) > 0 && len(j.sharers[binding.IPv4]) > 0 {
			joins = append(joins, j)
		}
	}
	return joins
}

// relation records that two clients belong to the same customer. one and other are their indexes in the list of results.
type relation struct {
	one, other int
	reason     string
}

// selectCustomers groups the found clients into customers, and selects the first customers, up to the limit "most". The result "all" has the found clients
// of these customers, followed by their related clients. The relations say which clients belong together, and why. The result "more" is true if customers
// were left out.
func (x *customerFinder) selectCustomers(found []hit, most int) (all []hit, relations []relation, more bool) {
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
		for _, j := range x.joinsOf(h) {
			joins = append(joins, j)
			for _, s := range slices.Concat(j.sharers[:]...) {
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
		reason := describeTrait(j.trait)
		for _, six := range j.sharers[binding.IPv6] {
			for _, four := range j.sharers[binding.IPv4] {
				a, b := index[six.key()], index[four.key()]
				relations = append(relations, relation{a, b, reason}, relation{b, a, reason})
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
