package systemtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"time"
)

// holding is a lease as its client knows it: from the acknowledgement until the release, or the end of the last lifetime.
type holding struct {
	client      uint32
	address     netip.Addr
	from, until time.Time
	released    bool
}

func (h *holding) String() string {
	return fmt.Sprintf("%v from %s until %s (released: %v)", proofMAC(h.client), h.from.Format(eventTime), h.until.Format(eventTime), h.released)
}

// clientRecord has all holdings of each address of a site, the oldest first. It knows nothing of the servers' files or of the cluster.
type clientRecord map[netip.Addr][]*holding

// play lets clients come, renew, release and vanish, until ctx ends.
func (r clientRecord) play(ctx context.Context, random *rand.Rand, s *proofSite, newest uint32) {
	// A message without an answer may still have had its effect, so it is repeated until the client knows.
	insist := func(step dhcpStep, client uint32, address netip.Addr) (g dhcpGrant) {
		for answered := false; !answered && ctx.Err() == nil; {
			sent := time.Now()
			g, answered = s.relay.send(step, client, address, s.servers[0])
			g.lifetime -= time.Since(sent) // it counts from the request (RFC 2131 4.4.1)
		}
		return g
	}
	var clients [whoHadPool * 3 / 4]*holding
	for historyPause(ctx, 200*time.Millisecond) {
		i := random.IntN(len(clients))
		switch h := clients[i]; {
		case h == nil || time.Since(h.until) > time.Second: // nothing answers a DHCPRELEASE, and the next message could pass it
			newest++
			client := newest
			if h != nil && random.IntN(4) == 0 {
				client = h.client
			}
			if offer, _ := s.relay.send(stepDiscover, client, netip.Addr{}, s.servers[0]); offer.address.IsValid() {
				clients[i] = r.begin(client, insist(stepRequest, client, offer.address))
			}
		case time.Until(h.until) < 2*time.Second: // the server, which rounds down, may have ended it
		case random.IntN(6) == 0:
			h.until, h.released = time.Now(), true
			s.relay.send(stepRelease, h.client, h.address, s.servers[0])
		default:
			if g := insist(stepRenew, h.client, h.address); g.address == h.address {
				h.until = time.Now().Add(g.lifetime)
			} else {
				clients[i] = r.begin(h.client, g)
			}
		}
	}
}

// begin records an acknowledgement. It returns nil for a refusal.
func (r clientRecord) begin(client uint32, g dhcpGrant) *holding {
	if !g.address.IsValid() {
		return nil
	}
	h := &holding{client: client, address: g.address, from: time.Now(), until: time.Now().Add(g.lifetime)}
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
