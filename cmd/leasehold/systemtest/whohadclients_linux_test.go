package systemtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

// holding is a lease as its client knows it: from the acknowledgement until the release, or the end of the last lifetime.
type holding struct {
	client      uint32
	address     netip.Addr
	server      *proofServer
	from, until time.Time
	renews      time.Time // before this time the client does nothing
	released    bool
}

func (h *holding) String() string {
	return fmt.Sprintf("%v from %s until %s (released: %v)", proofMAC(h.client), h.from.Format(eventTime), h.until.Format(eventTime), h.released)
}

// clientRecord has all holdings of each address of a site, the oldest first. It knows nothing of the servers' files or of the cluster.
type clientRecord map[netip.Addr][]*holding

// play lets clients come, renew, release and vanish, until ctx ends. After each transaction a client rests for about the time rest. steady is
// held while a server must not be stopped.
func (r clientRecord) play(ctx context.Context, random *rand.Rand, s *proofSite, rest time.Duration, steady sync.Locker) {
	// A message without an answer may still have had its effect, so it is repeated until the client knows.
	insist := func(step dhcpStep, client uint32, address netip.Addr, to ...*proofServer) (g dhcpGrant) {
		for answered := false; !answered && ctx.Err() == nil; to = s.servers {
			sent := time.Now()
			g, answered = s.relay.send(step, client, address, to...)
			g.lifetime -= time.Since(sent) // it counts from the request (RFC 2131 4.4.1)
		}
		for _, other := range g.all { // a server that has missed a release gives that prefix back
			if other != g.address {
				r.begin(client, dhcpGrant{address: other, lifetime: g.lifetime})
			}
		}
		return g
	}
	var clients [whoHadPool * 3 / 4]*holding
	for newest := s.nameClient(0); historyPause(ctx, 200*time.Millisecond); {
		i := random.IntN(len(clients))
		switch h := clients[i]; {
		case h == nil || time.Since(h.until) > time.Second: // nothing answers a DHCPRELEASE, and the next message could pass it
			newest++
			client := newest
			if h != nil && random.IntN(4) == 0 {
				client = h.client
			}
			if offer, _ := s.relay.send(stepDiscover, client, netip.Addr{}, s.servers...); offer.address.IsValid() {
				clients[i] = r.begin(client, insist(stepRequest, client, offer.address, offer.server))
			}
		case time.Until(h.until) < 2*time.Second: // the server, which rounds down, may have ended it
			continue
		case time.Now().Before(h.renews):
			continue
		default:
			g := insist(stepRenew, h.client, h.address, h.server)
			if g.address != h.address {
				clients[i] = r.begin(h.client, g)
				break
			}
			if h.until, h.server = time.Now().Add(g.lifetime), g.server; random.IntN(6) == 0 {
				h.release(s, steady)
			}
		}
		if h := clients[i]; h != nil {
			h.renews = time.Now().Add(time.Duration(float64(rest) * (0.5 + random.Float64())))
		}
	}
}

// release gives a lease back, if its server answers. Otherwise the client could not know whether the server has got the release.
func (h *holding) release(s *proofSite, steady sync.Locker) {
	steady.Lock()
	defer steady.Unlock()
	if g, _ := s.relay.send(stepRenew, h.client, h.address, h.server); g.address == h.address {
		h.until, h.released = time.Now(), true
		s.relay.send(stepRelease, h.client, h.address, h.server)
	}
}

// begin records an acknowledgement. It returns nil for a refusal.
func (r clientRecord) begin(client uint32, g dhcpGrant) *holding {
	if !g.address.IsValid() {
		return nil
	}
	h := &holding{client: client, address: g.address, server: g.server, from: time.Now(), until: time.Now().Add(g.lifetime)}
	r[g.address] = append(r[g.address], h)
	return h
}

// at returns the holding of an address at a time, or nil, and how far away the nearest begin or end is.
func (r clientRecord) at(address netip.Addr, t time.Time) (holder *holding, edge time.Duration) {
	edge = 24 * time.Hour
	for _, h := range r[address] {
		if edge = min(edge, t.Sub(h.from).Abs(), t.Sub(h.until).Abs()); !t.Before(h.from) && t.Before(h.until) {
			holder = h
		}
	}
	return holder, edge
}
