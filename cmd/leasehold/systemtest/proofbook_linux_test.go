package systemtest

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
)

// tenure is a time in which a client surely uses an address: from the arrival of the server's acknowledgement, over all timely renewals.
type tenure struct {
	site        *proofSite
	client      uint32
	address     netip.Addr
	from, until time.Time
	requested   time.Time // the server has given the lease after this
	told        time.Time // DHCPv6: the cluster has surely had a lease until then
}

// leaseBook is the oracle. It knows only what clients have sent and got, and nothing of the servers' files or of the cluster.
type leaseBook struct {
	t testing.TB

	mu        sync.Mutex
	byAddress map[netip.Addr]*tenure
	byClient  map[uint32]*tenure
	events    []string       // the newest events, for the report of a failure
	grants    map[string]int // by site
	wrong     int
}

func newLeaseBook(t testing.TB) *leaseBook {
	return &leaseBook{t: t, byAddress: map[netip.Addr]*tenure{}, byClient: map[uint32]*tenure{}, grants: map[string]int{}}
}

const eventTime = "15:04:05.000"

// write needs the lock.
func (b *leaseBook) write(format string, args ...any) {
	b.events = append(b.events[max(0, len(b.events)-20000):], time.Now().Format(eventTime)+" "+fmt.Sprintf(format, args...))
}

// held returns the address that a client uses, or an invalid one.
func (b *leaseBook) held(client uint32) netip.Addr {
	b.mu.Lock()
	defer b.mu.Unlock()
	if u := b.byClient[client]; u != nil && time.Now().Before(u.until) {
		return u.address
	}
	return netip.Addr{}
}

// end ends the tenure of an address, whoever has it.
func (b *leaseBook) end(address netip.Addr, why string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if u := b.byAddress[address]; u != nil {
		b.write("%v of client %d ends: %s", address, u.client, why)
		b.remove(u)
	}
}

func (b *leaseBook) remove(u *tenure) {
	delete(b.byAddress, u.address)
	if b.byClient[u.client] == u {
		delete(b.byClient, u.client)
	}
}

// each lets change shorten the tenures of a site.
func (b *leaseBook) each(s *proofSite, change func(*tenure)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, u := range b.byAddress {
		if u.site == s {
			change(u)
		}
	}
}

// tell notes until when the cluster has a client's lease.
func (b *leaseBook) tell(client uint32, until time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if u := b.byClient[client]; u != nil {
		u.told = until
	}
}

// acquire gets a new lease for a client that has none.
func (b *leaseBook) acquire(s *proofSite, at *netlab.Host, client uint32) (address netip.Addr, answered bool) {
	offer, answered := s.relay.send(at, stepDiscover, client, netip.Addr{})
	if !offer.address.IsValid() {
		return netip.Addr{}, answered
	}
	// A server that has lost a lease, or has not heard of it from its partner, gives the address away. The cluster has one lease for an address, and
	// must follow the server. So the first client has no claim from here on, even if the acknowledgement is lost.
	b.end(offer.address, "the server gives it anew")
	sent := time.Now()
	g, answered := s.relay.send(at, stepRequest, client, offer.address)
	if g.address != offer.address {
		return netip.Addr{}, answered
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	u := &tenure{site: s, client: client, address: g.address, requested: sent, from: time.Now(), until: surelyUntil(sent, g.lifetime)}
	b.byAddress[u.address], b.byClient[client] = u, u
	b.grants[s.name]++
	b.write("%v of client %d is given by %s", u.address, client, at.Name)
	return u.address, true
}

// surelyUntil is the earliest end of a lease that was asked for at a time. Servers round down to whole seconds, by a coarse clock.
func surelyUntil(asked time.Time, lifetime time.Duration) time.Time {
	return asked.Add(lifetime - 1050*time.Millisecond)
}

// renew extends a tenure. A client that is refused, or whose answer comes too late, stops using its address.
func (b *leaseBook) renew(s *proofSite, at *netlab.Host, client uint32, address netip.Addr) (answered bool) {
	sent := time.Now()
	g, answered := s.relay.send(at, stepRenew, client, address)
	if answered && g.address != address {
		b.end(address, "refused by "+at.Name)
		b.end(g.address, "the server gives it anew") // DHCPv6 may give another prefix instead
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if u := b.byClient[client]; answered && u != nil && time.Now().Before(u.until) {
		u.until = surelyUntil(sent, g.lifetime)
		b.write("%v of client %d is renewed by %s", address, client, at.Name)
	}
	return answered
}

func (b *leaseBook) release(s *proofSite, at *netlab.Host, client uint32, address netip.Addr) {
	b.end(address, "released at "+at.Name)
	s.relay.send(at, stepRelease, client, address)
}

// denied judges a "no" or an end that has just arrived, for an address or else for a client. It is wrong if one tenure has lasted from before
// the question until now: then there was no moment at which it was true.
func (b *leaseBook) denied(what string, address netip.Addr, client uint32, asked time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	u := b.byClient[client]
	if address.IsValid() {
		u = b.byAddress[address]
	}
	if u == nil || !u.from.Before(asked) || !time.Now().Before(u.until) {
		return
	}
	if b.wrong++; b.wrong > 3 {
		return
	}
	var story []string
	for _, line := range b.events {
		if strings.Contains(line, " "+u.address.String()+" ") {
			story = append(story, line)
		}
	}
	story = story[max(0, len(story)-12):]
	for _, v := range u.site.servers {
		story = append(story, v.rowsOf(u.address)...)
	}
	b.t.Errorf("%s: %s, asked at %s, but client %d of %s uses %v until %s:\n%s", time.Now().Format(eventTime), what, asked.Format(eventTime),
		u.client, u.site.name, u.address, u.until.Format(eventTime), strings.Join(story, "\n"))
}
