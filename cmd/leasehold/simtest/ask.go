package simtest

import (
	"bufio"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// How long a relay waits for an answer.
const (
	bulkPatience = 10 * time.Second
	udpPatience  = 2 * time.Second
)

// holder is who an answer says has an address.
type holder struct {
	client  int
	port    int       // 0: the answer does not say
	until   time.Time // when the lease runs out
	overdue bool      // until is later than its last transaction allows
}

// ending is how an answer ends.
type ending string

const (
	complete  ending = "complete"  // the answer has ended without an error; over UDP, any answer is complete
	unwatched ending = "unwatched" // the node is up to date, but says that no agent watches a DHCP server
	partial   ending = "partial"   // the leases are followed by an error
	none      ending = "none"
)

// answer is what a relay has got from a node.
type answer struct {
	node   *node
	pair   *pair
	link   *link      // the link of a DHCPv6 bulk query
	only   netip.Addr // the address of a query over UDP
	client int        // the client of that address, if the query names it instead
	asked  time.Time
	ending ending
	err    error
	leases map[netip.Addr]holder
}

func newAnswer(n *node, p *pair) *answer {
	return &answer{node: n, pair: p, asked: time.Now(), ending: none, leases: map[netip.Addr]holder{}}
}

// covers reports whether the query asked for the lease.
func (a *answer) covers(l *lease) bool {
	return (a.link == nil || a.link == l.link) && (!a.only.IsValid() || a.only == l.address) && (a.client == 0 || a.client == l.client)
}

// askForever plays the relays, which no cut concerns. It asks a node in all ways, every few seconds.
func (w *world) askForever(n *node, random *rand.Rand) {
	for pause(w.ctx, time.Duration(random.Int64N(int64(2*w.settings.askEvery)))) {
		var on *link
		var addresses [2]netip.Addr
		var runs bool
		w.with(func() {
			on, runs = w.links[random.IntN(len(w.links))], n.process != nil
			addresses = [2]netip.Addr{on.prefix(0), addressIPv4(0)}
			for i, p := range w.pairs {
				if last := len(p.leases) - 1; last >= 0 { // the newest changes are at the end
					addresses[i] = p.leases[last-random.IntN(1+random.IntN(1+min(last, w.settings.customers)))].address
				}
			}
			if !runs {
				n.answers, n.refuses = time.Time{}, time.Time{}
			}
		})
		if runs {
			w.askInAllWays(n, on, addresses, random)
		}
	}
}

func (w *world) askInAllWays(n *node, on *link, addresses [2]netip.Addr, random *rand.Rand) {
	relay := w.operator
	switch random.IntN(3) {
	case 0:
		w.judge(w.askByRelayID(n, on))
	case 1:
		w.judge(w.askByRemoteID(n, on))
	default:
		w.judge(w.askBulk6(on.requestor, n, on))
	}
	w.judge(w.askUDP6(relay, n, addresses[0]))
	w.judge(w.askBulk4(relay, n))
	w.judge(w.askUDP4(relay, n, addresses[1]))
	switch random.IntN(8) {
	case 0, 1:
		w.judge(w.askUDP4(relay, n, addressIPv4(poolSize)))
	case 2:
		w.judge(w.askByMAC(relay, n, addresses[1]))
	case 3:
		a := w.askBulk6(w.guest.process, n, on)
		w.with(func() { w.judgeGuest(a) })
	}
}

// askAfterGrant is a CMTS that sees the first packet from a new IPv4 address, and asks a node at once.
func (w *world) askAfterGrant(l *lease) {
	if pause(w.ctx, time.Microsecond) {
		w.judge(w.askUDP4(w.operator, w.nodes[l.client%len(w.nodes)], l.address))
	}
}

// askAfterNews is called when a subscriber has got a client. If its port is news, any node that is asked now must have it, too.
func (w *world) askAfterNews(c *requestor.Client, leases map[netip.Addr]holder) {
	l := w.pairs[0].byClient[clientOf(c.DUID)]
	if l == nil || !l.known[l.port].IsZero() || !l.moved.Equal(l.renewed) {
		return
	}
	if h := leases[l.address]; h.client == l.client && h.port == l.port {
		l.noteKnown(h.port)
		w.running.Go(func() {
			if pause(w.ctx, time.Microsecond) {
				w.judge(w.askUDP6(w.operator, w.nodes[l.client%len(w.nodes)], l.address))
			}
		})
	}
}

// askAfterStart is a router that has waited for a node: it asks ten times a second, so it gets the very first complete answer. It gives up
// after some seconds, because askForever goes on.
func (w *world) askAfterStart(n *node) {
	var on *link
	var since time.Time
	var baseTime uint32
	w.with(func() {
		on = w.links[0]
		since, baseTime = n.lastSeen, n.baseTime
	})
	for began := time.Now(); pause(w.ctx, 100*time.Millisecond) && time.Since(began) < bulkPatience; {
		if w.judge(w.askBulk6(on.requestor, n, on)).isCurrent() {
			w.catchUp(n, on, since, baseTime)
			return
		}
	}
}

// catchUp is a subscriber that returns to its node, and asks for the changes that it has missed.
func (w *world) catchUp(n *node, on *link, since time.Time, baseTime uint32) {
	a := newAnswer(n, w.pairs[0])
	a.link = on
	ctx, cancel := context.WithTimeout(w.ctx, bulkPatience)
	defer cancel()
	relay := w.network.startProcess(w.router.routes.computer.machine) // at any other address, its end would be a finding
	q := requestor.ActiveQuery{RelayData: true, StartTime: &baseTime, NoTable: true}
	a.err = requestor.Watch(ctx, []string{n.address(leasequeryPort)}, requestor.Config{ClientID: duidOf(0), Dial: relay.dial}, q, func(e *requestor.Event) error {
		if e.Client != nil {
			w.applyClient(a.leases, e.Client)
		}
		if e.Kind == requestor.EventCatchUpComplete {
			w.with(func() { w.judgeCatchUp(a, since) })
			cancel()
		}
		return nil
	})
}

// applyClient puts the prefixes of a client into a table, and takes out those that have ended.
func (w *world) applyClient(leases map[netip.Addr]holder, c *requestor.Client) {
	h := holder{client: clientOf(c.DUID)}
	if c.HasRelay {
		h.port = holderAt(c.Relay.Levels[0].Peer).port
	}
	for _, p := range c.Prefixes {
		if old := leases[p.Prefix.Addr()]; p.Valid > 0 {
			h.until = time.Now().Add(time.Duration(p.Valid) * time.Second)
			h.overdue = time.Duration(p.Valid+c.LastTransaction)*time.Second > w.settings.lifetime+time.Second
			leases[p.Prefix.Addr()] = h
		} else if old.client == h.client && (h.port == 0 || h.port >= old.port) { // it may have missed a move
			delete(leases, p.Prefix.Addr())
		}
	}
}

func (w *world) askBulk6(relay *process, n *node, on *link) *answer {
	return w.queryBulk6(relay, n, on, requestor.Query{Type: dhcpv6.QueryByLinkAddress, LinkAddress: on.relay(), RelayData: true})
}

func (w *world) askByRelayID(n *node, on *link) *answer {
	return w.queryBulk6(on.requestor, n, on, requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: on.relayID(), RelayData: true})
}

func (w *world) askByRemoteID(n *node, on *link) *answer {
	return w.queryBulk6(on.requestor, n, on, requestor.Query{Type: dhcpv6.QueryByRemoteID, RemoteID: on.remoteID(), RelayData: true})
}

// queryBulk6 sends a query that asks for all leases of a link.
func (w *world) queryBulk6(relay *process, n *node, on *link, q requestor.Query) *answer {
	a := newAnswer(n, w.pairs[0])
	a.link = on
	ctx, cancel := context.WithTimeout(w.ctx, bulkPatience)
	defer cancel()
	conn, err := requestor.Dial(ctx, n.address(leasequeryPort), requestor.Config{ClientID: duidOf(0), Dial: relay.dial, AcceptPartial: true})
	if a.err = err; err != nil {
		return a
	}
	defer conn.Close()
	a.err = conn.Query(ctx, q, func(c *requestor.Client) error {
		w.applyClient(a.leases, c)
		return nil
	})
	if a.err == nil {
		a.ending = complete
	} else if errors.Is(a.err, requestor.ErrUnwatched) {
		a.ending = unwatched
	} else if errors.Is(a.err, requestor.ErrPartialAnswer) {
		a.ending = partial
	} else if s, ok := errors.AsType[*requestor.StatusError](a.err); ok && s.Status == dhcpv6.StatusQueryTerminated {
		if again := conn.Query(ctx, q, func(*requestor.Client) error { return nil }); again == nil { // many relays notice only the close
			w.with(func() { w.convict("open connection", "%s keeps the connection after a refusal", n.name) })
		}
	}
	return a
}

// exchange sends a datagram from an address of the relay, and returns the answer, or nil.
func exchange(relay *process, from netip.Addr, to netip.AddrPort, query []byte) []byte {
	conn := relay.listenUDP(from, 0)
	defer conn.Close()
	conn.send(query, to)
	select {
	case p := <-conn.incoming:
		return p.Buf
	case <-time.After(udpPatience):
		return nil
	}
}

func (w *world) askUDP6(relay *process, n *node, address netip.Addr) *answer {
	a := newAnswer(n, w.pairs[0])
	a.only = address
	inner, err := dhcpv6.IAAddress{Address: address}.AppendBinary(nil)
	must(err)
	inner, err = dhcpv6.NewORO(dhcpv6.OptionLQRelayData).AppendBinary(inner)
	must(err)
	query, err := dhcpv6.AppendOption(dhcpv6.AppendHeader(nil, dhcpv6.MessageLeasequery, dhcpv6.TransactionID{1}), dhcpv6.OptionClientID, duidOf(0))
	must(err)
	query, err = dhcpv6.LQQuery{Type: dhcpv6.QueryByAddress, LinkAddress: netip.IPv6Unspecified(), Options: inner}.AppendBinary(query)
	must(err)
	m, err := dhcpv6.ParseMessage(exchange(relay, relay.machine.ipv6, netip.AddrPortFrom(n.computer.ipv6, leasequeryPort), query))
	if err != nil {
		return a
	}
	a.ending = complete
	if data, ok := m.Options.First(dhcpv6.OptionClientData); ok {
		duid, _ := dhcpv6.Options(data).First(dhcpv6.OptionClientID)
		h := holder{client: clientOf(duid)}
		const peerAt = 16 + 2 + 16 // after the peer of the server, the type and hops, and the link-address (RFC 5007 4.1.2.4)
		if relayed, ok := dhcpv6.Options(data).First(dhcpv6.OptionLQRelayData); ok {
			h.port = holderAt(netip.AddrFrom16([16]byte(relayed[peerAt:]))).port
		}
		a.leases[address] = h
	}
	return a
}

// The options that DHCPv4 queries ask for.
const (
	optionLeaseTime  dhcpv4.OptionCode = 51
	optionRelayAgent dhcpv4.OptionCode = 82
)

// readMessage4 adds the lease of a DHCPv4 message to the answer, if it has one.
func (a *answer) readMessage4(message []byte) error {
	var m dhcpv4.Message
	if err := m.Parse(message); err != nil || m.Type != dhcpv4.MessageLeaseActive {
		return err
	}
	const macEnds, circuitID = 34, 1
	left, _ := m.Options.Uint32(optionLeaseTime)
	info, _ := m.Options.Value(optionRelayAgent, nil)
	circuit, _ := dhcpv4.SubOptions(info).First(circuitID)
	port, _ := strconv.Atoi(string(circuit)) // 0 without option 82
	a.leases[m.ClientAddress] = holder{client: clientOf(message[:macEnds]), port: port, until: a.asked.Add(time.Duration(left) * time.Second)}
	return nil
}

func (w *world) askBulk4(relay *process, n *node) *answer {
	a := newAnswer(n, w.pairs[1])
	var conn net.Conn
	if conn, a.err = relay.dial(w.ctx, n.address(ipv4Port)); a.err != nil {
		return a
	}
	defer conn.Close()
	must(conn.SetDeadline(time.Now().Add(bulkPatience)))
	q := requestor4.Query{Options: []dhcpv4.OptionCode{optionLeaseTime, optionRelayAgent}}
	if _, a.err = conn.Write(q.AppendTCP(nil, 1)); a.err != nil {
		return a
	}
	a.err = requestor4.ReadAnswer(bufio.NewReaderSize(conn, dhcpv4.MaxFrame), 1, a.readMessage4)
	if _, ended := errors.AsType[*requestor.StatusError](a.err); a.err == nil {
		a.ending = complete
	} else if ended && len(a.leases) > 0 || errors.Is(a.err, requestor.ErrPartialAnswer) {
		a.ending = partial
	}
	return a
}

func (w *world) askUDP4(relay *process, n *node, address netip.Addr) *answer {
	a := newAnswer(n, w.pairs[1])
	a.only = address
	return a.queryUDP4(relay, requestor4.Query{Address: address})
}

// askByMAC asks for the last client of an address.
func (w *world) askByMAC(relay *process, n *node, address netip.Addr) *answer {
	a := newAnswer(n, w.pairs[1])
	a.only, a.client = address, -1
	w.with(func() {
		for _, l := range a.pair.leases {
			if l.address == address {
				a.client = max(a.client, l.client)
			}
		}
	})
	return a.queryUDP4(relay, requestor4.Query{MAC: macOf(a.client)})
}

func (a *answer) queryUDP4(relay *process, q requestor4.Query) *answer {
	q.Options = []dhcpv4.OptionCode{optionLeaseTime, optionRelayAgent}
	if got := exchange(relay, relay.machine.ipv4, netip.AddrPortFrom(a.node.computer.ipv4, ipv4Port), q.AppendUDP(nil, 1, relay.machine.ipv4)); got != nil {
		must(a.readMessage4(got))
		a.ending = complete
	}
	return a
}
