package systemtest

import (
	"net/netip"
	"sync"
	"time"
)

// tenure is a lease as its client knows it.
type tenure struct {
	server      *proofServer // the last that acknowledged it
	client      uint32
	address     netip.Addr
	from, until time.Time // the client surely uses it in this time
}

// leaseBook plays clients, and knows what they use. The cluster cannot know a lease that no server has, so the book only counts.
type leaseBook struct {
	judge *proofJudge

	mu      sync.Mutex
	tenures map[uint32]tenure
	users   map[netip.Addr]uint32 // the last client of each address
	grants  map[string]int        // by site
	denials map[string]int        // by site: how often a lease in use got a "no"
}

func newLeaseBook(judge *proofJudge) *leaseBook {
	return &leaseBook{judge: judge, tenures: map[uint32]tenure{}, users: map[netip.Addr]uint32{}, grants: map[string]int{}, denials: map[string]int{}}
}

// findTenure returns a client's last lease, and whether the client still uses it.
func (b *leaseBook) findTenure(client uint32) (tenure, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tenures[client], time.Now().Before(b.tenures[client].until)
}

// findLastUser returns the client that got an address last, and whether it still uses that address.
func (b *leaseBook) findLastUser(address netip.Addr) (client uint32, uses bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	u := b.tenures[b.users[address]]
	return u.client, u.address == address && time.Now().Before(u.until)
}

// acquire gets a lease from the server that offers one first. Without one the address is invalid.
func (b *leaseBook) acquire(client uint32, at ...*proofServer) netip.Addr {
	s := at[0].site
	offer, _ := s.relay.send(stepDiscover, client, netip.Addr{}, at...)
	if !offer.address.IsValid() {
		return netip.Addr{}
	}
	b.judge.readFiles(s) // the next list of dnsmasq would not show that this client has just released the address
	return b.request(stepRequest, client, offer.address, offer.server)
}

// request asks for an offered lease, or renews one. A client that is refused stops using its address.
func (b *leaseBook) request(step dhcpStep, client uint32, address netip.Addr, at ...*proofServer) netip.Addr {
	s, sent := at[0].site, time.Now()
	g, answered := s.relay.send(step, client, address, at...)
	if !answered {
		return netip.Addr{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !g.address.IsValid() {
		b.judge.noteEvent(s, address, "client %08x is refused by %s", client, g.server.host.Name)
		delete(b.tenures, client)
		return netip.Addr{}
	}
	b.judge.noteEvent(s, g.address, "client %08x gets it for %v from %s", client, g.lifetime, g.server.host.Name)
	u := b.tenures[client]
	if u.address != g.address || time.Now().After(u.until) {
		u = tenure{client: client, address: g.address, from: time.Now()}
		b.grants[s.name]++
	}
	u.server, u.until = g.server, sent.Add(g.lifetime-1050*time.Millisecond) // servers round down to whole seconds, by a coarse clock
	b.tenures[client], b.users[u.address] = u, client
	return u.address
}

// release sends one release. The result is whether an answer came, which only DHCPv6 has.
func (b *leaseBook) release(u tenure) bool {
	b.mu.Lock()
	delete(b.tenures, u.client)
	b.mu.Unlock()
	s := u.server.site
	b.judge.noteEvent(s, u.address, "client %08x releases it at %s", u.client, u.server.host.Name)
	b.judge.noteRelease(s, u.address, u.client)
	_, answered := s.relay.send(stepRelease, u.client, u.address, u.server)
	return answered
}

// noteAnswer lets the judge see an answer, and counts a "no" for a lease in use.
func (b *leaseBook) noteAnswer(q proofQuery, answer answer4) {
	b.judge.judgeAnswer(q, answer)
	b.mu.Lock()
	defer b.mu.Unlock()
	u := b.tenures[q.client]
	if q.address.IsValid() {
		if u = b.tenures[b.users[q.address]]; u.address != q.address {
			return
		}
	}
	if answer != answerActive && u.from.Before(q.sent) && time.Now().Before(u.until) {
		b.denials[u.server.site.name]++
	}
}

func (b *leaseBook) countLeases(s *proofSite) (grants, denials int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.grants[s.name], b.denials[s.name]
}
