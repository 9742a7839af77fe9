package fsm_test

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
)

// The lowest 16 bits of an epoch say what kind of feeder it belongs to.
const programEpoch, agentEpoch, commandEpoch = 1, 0xfffe, 0xffff

// server is a DHCP server of a random log, with its agent.
type server struct {
	session        fsm.Session
	look           proof.Record
	host           string
	memory         uint64
	ipv4           bool
	stampless      bool
	away           bool // the server goes on, but its agent sends nothing
	resyncing      bool
	leases, backup []binding.Binding
	links          []*binding.Link
}

// addServers starts the servers of two sources.
func (n *network) addServers(ipv4 bool, north, south int) {
	for i, count := range []int{north, south} {
		look := proof.Record{Source: uint16(i + 1), Partner: pick(n, proof.None, proof.None, proof.Shared, proof.Apart)}
		if count > 1 {
			look.Partner = pick(n, proof.Shared, proof.Updated, proof.Updated, proof.Apart)
		}
		if look.Partner == proof.Shared {
			look.Database = 1
		}
		for j := range count {
			s := &server{look: look, ipv4: ipv4, memory: max(look.Database, n.Uint64N(4)), stampless: n.oneIn(8)}
			s.session.Source, s.look.Agent, s.look.Polls = []string{"north", "south"}[i], string(rune('a'+j)), n.oneIn(4)
			for subnet := range pick(n, 0, 2, 3, 3) {
				s.links = append(s.links, n.link(s, subnet))
			}
			n.servers = append(n.servers, s)
			n.restart(s)
		}
	}
}

func (n *network) partners(s *server) []*server {
	return slices.DeleteFunc(slices.Clone(n.servers), func(p *server) bool { return p == s || p.look.Source != s.look.Source })
}

func (s *server) subnet(i int) netip.Prefix {
	if s.ipv4 {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i), 0, 0}), 16)
	}
	return netip.PrefixFrom(address6(i, 0, 0), 64)
}

// address6 returns 2001:db8:site:subnet::host. The sites 0 to 2 have addresses, 16 to 18 delegated prefixes, and 32 to 34 relays.
func address6(site, subnet, host int) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf("2001:db8:%x:%x::%x", site, subnet, host))
}

func (n *network) link(s *server, i int) *binding.Link {
	other := func() int { return pick(n, i, i, i, (i+1)%3) }
	l := &binding.Link{Label: fmt.Sprint("link", i), Names: []string{fmt.Sprint(other())}, Prefixes: []netip.Prefix{s.subnet(i)}}
	first := s.subnet(i).Addr()
	if s.ipv4 {
		l.Pools = []netip.Prefix{netip.PrefixFrom(first, pick(n, 24, 24, 24, 30))}
		return l
	}
	if n.oneIn(3) {
		l.Prefixes = pick(n, append(l.Prefixes, s.subnet(i+1)), []netip.Prefix{netip.PrefixFrom(first, pick(n, 48, 126))})
	}
	if n.oneIn(2) {
		l.Relays = []netip.Addr{address6(32+other(), 0, 1)}
	}
	if n.oneIn(2) {
		l.Pools, l.Complete = []netip.Prefix{netip.PrefixFrom(address6(16+other(), 0, 0), 48)}, n.oneIn(2)
	}
	if n.oneIn(3) {
		l.Title, l.AddressPools = "title", []binding.Range{{First: first, Last: first.Next()}}
	}
	return l
}

func (n *network) changeLink(s *server) {
	c := binding.Change{Event: pick(n, binding.DefineLink, binding.DefineLink, binding.RemoveLink), Link: n.link(s, n.IntN(3))}
	s.links = slices.DeleteFunc(s.links, func(l *binding.Link) bool { return l.Label == c.Link.Label })
	if c.Event == binding.DefineLink {
		s.links = append(s.links, c.Link)
	}
	if n.oneIn(3) {
		n.resync(s)
	} else {
		n.send(s, fsm.Change{Change: c})
	}
}

// lease returns a new lease of the i-th address or prefix.
func (n *network) lease(s *server, i, client int) binding.Binding {
	subnet, id := i%3, []byte{0, 3, 0, 1, byte(client >> 8), byte(client)}
	b := binding.Binding{Valid: pick(n, 10, 30, 30, 90, 90, 90, 600, 600, 600, binding.Infinity), LastTransaction: n.clock / 1000 * 1000}
	b.Preferred, b.LinkName = b.Valid/2, []byte(pick(n, "", "0", fmt.Sprint(subnet), fmt.Sprint(subnet)))
	line := fmt.Sprint("line", n.IntN(2))
	if s.ipv4 {
		l := binding.Lease4{Address: netip.AddrFrom4([4]byte{10, byte(subnet), byte(i / 200), byte(i%200 + 1)}), HardwareType: 1, HardwareAddress: id}
		l.ClientID = pick(n, nil, append([]byte{1}, id...), []byte("client"))
		l.RelayAgentInfo = pick(n, nil, []byte("\x02\x05"+line+"\x0c\x05"+line))
		l.Fill(&b, nil)
		return b
	}
	b.Kind, b.Prefix = pick(n, binding.NA, binding.NA, binding.NA, binding.NA, binding.TA), netip.PrefixFrom(address6(subnet, 0, i+1), 128)
	if i%8 >= 4 {
		b.Kind, b.Prefix = binding.PD, netip.PrefixFrom(address6(16+subnet, i, 0), pick(n, 64, 64, 56)).Masked()
	}
	b.DUID, b.IAID, b.Options = id, pick[uint32](n, 0, 1, 1, 1, 1, 2), pick(n, nil, nil, []byte("\x00\x27\x00\x01x"))
	if n.oneIn(2) {
		relay := binding.Level{Link: address6(pick(n, subnet, subnet, 32+subnet, 0), 0, 1), Peer: netip.MustParseAddr("fe80::1")}
		relay.Options = []byte("\x00\x25\x00\x05" + line + "\x00\x35\x00\x05" + line)
		b.Chain = binding.AppendChain(nil, netip.Addr{}, []binding.Level{relay})
	}
	return b
}

func (n *network) upsert(s *server, b binding.Binding) fsm.Change {
	if !s.stampless {
		b.Stamp = uint32(b.LastTransaction / 1000)
	}
	return fsm.Change{Event: binding.Upsert, Binding: b, AgeMS: int64(n.clock - b.LastTransaction)}
}

func (s *server) nextBatch() fsm.Session {
	s.session.Sequence++
	return s.session
}

func (n *network) send(s *server, changes ...fsm.Change) {
	for batch := range slices.Chunk(changes, 1024) {
		if !s.away {
			n.add(fsm.AppendChanges(nil, s.nextBatch(), batch))
		}
	}
}

// informed returns s, and the servers that learn of one of its transactions.
func (n *network) informed(s *server) []*server {
	list := []*server{s}
	for _, p := range n.servers {
		paired := p.look.Source == s.look.Source && s.look.Partner != proof.Apart
		if p != s && (paired && !n.oneIn(3) || n.oneIn(4)) {
			list = append(list, p)
		}
	}
	return list
}

func (s *server) drop(b binding.Binding) {
	s.leases = slices.DeleteFunc(s.leases, func(x binding.Binding) bool { return x.Prefix == b.Prefix })
}

// grant gives a new lease, or renews one.
func (n *network) grant(s *server) {
	i := n.IntN(8)
	b := n.lease(s, i, pick(n, i%4, n.IntN(4)))
	if len(s.leases) > 0 && n.oneIn(2) {
		fresh := b
		b = pick(n, s.leases...)
		if n.oneIn(3) {
			b.Chain, b.Options, b.Valid = fresh.Chain, pick(n, nil, fresh.Options), fresh.Valid
		}
	}
	n.renew(s, b)
}

func (n *network) renew(s *server, b binding.Binding) {
	b.LastTransaction = n.clock / 1000 * 1000
	n.granted = append(n.granted, b)
	for _, p := range n.informed(s) {
		p.drop(b)
		p.leases = append(p.leases, b)
		n.send(p, n.upsert(p, b))
	}
}

func (n *network) end(s *server) {
	if len(s.leases) == 0 {
		return
	}
	b := pick(n, s.leases...)
	c := fsm.Change{Event: binding.End, Binding: b, AgeMS: pick[int64](n, 0, 0, 0, 4000)}
	c.Reason = pick(n, binding.Released, binding.Released, binding.Deleted, binding.Deleted, binding.Expired, binding.Declined)
	if c.Reason == binding.Declined {
		c.Binding.DUID = nil
	}
	for _, p := range n.informed(s) {
		p.drop(b)
		if !n.oneIn(5) { // else only a resync shows it
			n.send(p, c)
		}
	}
	if n.oneIn(4) { // the client comes back at once
		b.Chain = pick(n, nil, b.Chain)
		n.renew(pick(n, n.servers...), b)
	}
}

func (n *network) reportLate(s *server) {
	if len(n.granted) == 0 {
		return
	}
	b := pick(n, n.granted[max(0, len(n.granted)-12):]...)
	if n.oneIn(10) {
		b = n.lease(&server{ipv4: !s.ipv4}, 0, 0)
	} else if n.oneIn(3) {
		b.LinkName = []byte("1")
	}
	n.send(s, n.upsert(s, b))
}

func (n *network) newSession(s *server, kind uint64) {
	n.epochs++
	s.session.Epoch, s.session.Sequence = n.epochs<<16|kind, 0
	s.look.Runs, s.away, s.resyncing = kind == agentEpoch, false, false
}

func (n *network) restart(s *server) {
	n.newSession(s, agentEpoch)
	n.resync(s)
}

func (n *network) resync(s *server) {
	n.beginResync(s)
	n.endResync(s)
}

func (n *network) beginResync(s *server) {
	if s.away {
		n.newSession(s, agentEpoch)
	}
	command := uint16(s.session.Epoch) == commandEpoch
	st := store.Statement{Agent: s.look.Agent, Memory: s.memory, Links: !command || n.oneIn(2), All: command && !n.oneIn(3), IPv4: s.ipv4}
	st.Once, st.Copy = command, command && n.oneIn(3)
	st.Host = s.host
	n.add(fsm.AppendStatementBegin(nil, s.nextBatch(), st))
	s.resyncing = true
	var links []fsm.Change
	for _, l := range s.links {
		links = append(links, fsm.Change{Event: binding.DefineLink, Link: l})
	}
	n.send(s, links...)
}

func (n *network) sendLeases(s *server) {
	var changes []fsm.Change
	for _, b := range s.leases {
		if binding.Remaining(b.Valid, b.LastTransaction, n.clock) > 0 || n.oneIn(4) {
			changes = append(changes, n.upsert(s, b))
		}
	}
	n.send(s, changes...)
}

func (n *network) endResync(s *server) {
	n.sendLeases(s)
	s.resyncing = false
	now := uint32(n.clock / 1000)
	end := store.StatementEnd{Now: pick(n, now, now, now+100, 0), Dated: n.oneIn(2), DataAge: pick[uint32](n, 0, 5000)}
	end.Lost, end.LongestLease = n.oneIn(30), pick[uint32](n, 0, 90)
	n.add(fsm.AppendStatementEnd(nil, s.nextBatch(), end))
}

func (n *network) fault(s *server) {
	switch n.IntN(13) {
	case 0, 1:
		s.away = true
	case 2: // it stays away until its leases are overdue, and its clients go elsewhere
		s.away = true
		n.clock += 100_000
		n.tick()
		for _, old := range slices.Clone(s.leases[:min(len(s.leases), 3)]) {
			b := n.lease(s, n.IntN(8), int(old.DUID[len(old.DUID)-1]))
			n.renew(pick(n, n.servers...), b)
			n.clock += 3000
			n.tick()
		}
	case 3:
		s.backup = slices.Clone(s.leases)
	case 4, 5: // it loses data, or gets back what it has lost
		s.leases, s.backup = slices.Clone(pick(n, nil, s.backup, s.backup, s.leases[:len(s.leases)/2])), s.leases
		if s.memory != 0 && (s.look.Database == 0 || n.oneIn(3)) {
			s.memory = 1 + n.Uint64N(5)
		}
		n.clock += pick[binding.Time](n, 0, 6000)
		pick(n, n.restart, n.restart, n.resync, n.sendLeases)(s)
	case 6: // a new host, or the agent gains or loses the name of its server
		old := s.look.Agent
		s.look.Agent, s.look.Replaces = fmt.Sprint("agent", n.epochs), pick(n, "", old)
		if s.host != "" {
			s.look.Agent, s.host = s.host, ""
		} else {
			s.host = pick(n, "", "", old, old, "other")
		}
		if n.oneIn(3) { // or it is another server after all
			s.links = []*binding.Link{n.link(s, 3)}
		}
		n.restart(s)
	case 7, 8:
		s.look.Partner = pick(n, proof.None, proof.Shared, proof.Apart, proof.Apart, proof.Assumed, proof.Updated, proof.Updated, proof.Down)
	case 9:
		s.look.LeftOut = pick(n, nil, nil, []netip.Prefix{s.subnet(n.IntN(3))}, proof.Summarize([]netip.Prefix{{}}, s.ipv4))
	case 10:
		n.newSession(s, pick[uint64](n, agentEpoch, programEpoch))
	case 11: // a command pushes a list
		command := *s
		command.look.Agent, command.memory, command.leases = pick(n, "", s.look.Agent), 0, s.leases[n.IntN(len(s.leases)+1):]
		n.newSession(&command, commandEpoch)
		n.resync(&command)
	case 12: // a batch comes twice, or too early
		wrong := s.session
		wrong.Sequence = pick(n, 1, wrong.Sequence+2)
		n.add(fsm.AppendStatementEnd(nil, wrong, store.StatementEnd{}))
	}
}
