package fsm_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/testdata/replay"
)

// fixedLog shows an old rule that no random log tells from its successor. The releases have recorded it, so it never changes.
type fixedLog struct {
	name  string
	ipv4  bool
	write func(n *network, a, b, south *server) // a and b are of the source north
}

var fixedLogs = []fixedLog{
	{"review-moves-more-than-its-limit", false, func(n *network, a, _, _ *server) {
		for i := range 2 {
			a.links = append(a.links, &binding.Link{Label: fmt.Sprint(i), Names: []string{fmt.Sprint(i)}, Prefixes: []netip.Prefix{a.subnet(i)}})
		}
		for client := range 3 {
			l := n.plainLease(a, 24*client, client)
			l.LinkName = []byte("1") // but its address is on link 0
			a.leases = append(a.leases, l)
		}
		n.resync(a)
		n.add(fsm.AppendTick(nil, 1024), nil)
		n.add(fsm.AppendTick(nil, 1), nil)
	}},
	{"merged-claim-outlives-a-losing-report", false, func(n *network, a, b, south *server) {
		loser := n.plainLease(south, 0, 1)
		n.clock += 10_000
		shared := n.plainLease(a, 0, 0)
		n.send(a, n.upsert(a, shared))
		n.send(b, n.upsert(b, shared))
		for i := 1; i < 210; i++ { // until the source forgets which agent has the claim
			n.beginResync(b)
			n.send(b, n.upsert(b, n.plainLease(b, 8*i, i)))
		}
		n.send(south, n.upsert(south, loser))
	}},
	{"links-stay-during-a-partners-resync", true, func(n *network, a, b, _ *server) {
		n.send(a, fsm.Change{Event: binding.DefineLink, Link: n.link(a, 0)})
		n.beginResync(a)
		n.beginResync(b)
		n.endResync(a)
	}},
	{"replaced-lease-outlives-an-older-end", false, func(n *network, a, b, _ *server) {
		n.beginResync(b)
		l := n.plainLease(a, 0, 0)
		n.send(a, n.upsert(a, l))
		n.clock += 10_000
		n.send(b, n.upsert(b, n.plainLease(b, 3, 0)))
		n.send(a, fsm.Change{Event: binding.End, Reason: binding.Released, Binding: l, AgeMS: 20_000})
	}},
	{"full-contests-concern-the-whole-source", true, func(n *network, a, b, _ *server) {
		n.contest(4097, a, b)
	}},
	{"forget-missing-ends-contests", true, func(n *network, a, b, _ *server) {
		n.contest(1, a, b)
		n.add(fsm.AppendForget(nil, a.session.Source, store.Forget{Missing: true}))
	}},
}

func (f fixedLog) log(t *testing.T) replay.Log {
	n := newNetwork(t, fsm.FloorLevel, 0)
	n.settings()
	n.raise(fsm.FloorLevel)
	for i, source := range []string{"north", "north", "south"} {
		s := &server{ipv4: f.ipv4, memory: uint64(i + 1)}
		s.session.Source, s.look.Agent = source, string(rune('a'+i))
		n.servers = append(n.servers, s)
		n.restart(s)
	}
	f.write(n, n.servers[0], n.servers[1], n.servers[2])
	n.log.Name, n.log.Level = fmt.Sprintf("level%d-%s", n.level, f.name), n.level
	return n.log
}

// plainLease returns a lease of the i-th address for ten minutes, without a link name or a chain of relays.
func (n *network) plainLease(s *server, i, client int) binding.Binding {
	b := n.lease(s, i, client)
	b.Preferred, b.Valid, b.LinkName, b.Chain = 600, 600, nil, nil
	if !s.ipv4 {
		b.Kind, b.IAID = binding.NA, 1
	}
	return b
}

// contest lets the servers give the same addresses to different clients.
func (n *network) contest(addresses int, servers ...*server) {
	for i, s := range servers {
		for address := range addresses {
			s.leases = append(s.leases, n.plainLease(s, address, i*addresses+address))
		}
		n.sendLeases(s)
		n.clock += 10_000
	}
}

// The digests do not show this: their readers select no IPv4 leases.
func TestOtherExpiryIsShown(t *testing.T) {
	shorten := func(n *network, a, _, south *server) {
		l := n.plainLease(a, 0, 0)
		n.send(a, n.upsert(a, l))
		n.clock += 10_000
		l.LastTransaction, l.Preferred, l.Valid = n.clock, 60, 60
		n.send(south, n.upsert(south, l))
	}
	f := fsm.New(fsm.Config{})
	f.ApplyBatch(fixedLog{ipv4: true, write: shorten}.log(t).Entries)
	v := f.View()
	defer v.Release()
	var c binding.Client
	if !v.Select(binding.Query{Family: binding.IPv4}).Next(&c) || c.Entries[0].OtherExpiry == 0 {
		t.Errorf("got %+v, want another expiry", c.Entries)
	}
}
