package upstream

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// A server that refuses the first subscription is asked for the others all the same.
func TestTheFirstSubscriptionIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000)
		stage := newStage(t, map[string][]script{"a": {
			refuse(dhcpv6.StatusNotConfigured), answer(100, c),
			subscription(0, 100, stay), answer(101, d),
			refuse(dhcpv6.StatusNotConfigured), answer(400, c),
		}})
		config := oneActive
		config.RelayIDs = [][]byte{[]byte("x"), []byte("y")}
		s, m := stage.source(config, "a"), newModel(t)
		ctx := run(t, s, m)
		m.until(ctx, "everything was told", func() bool { return m.ends() == 1 })
		synctest.Wait()
		if got := s.Condition().Trouble; !strings.Contains(got, "relay-id 78") || !strings.Contains(got, "NotConfigured") || strings.Contains(got, "subscriptions failed") {
			t.Errorf("trouble %q", got)
		}
		if !m.has(na, nb) || stage.left() > 0 {
			t.Errorf("%d scripts left; stated: %q", stage.left(), m.lines)
		}
	})
}

// That holds too where the server's name has two addresses, and each refuses.
func TestTheFirstSubscriptionIsRefusedAtEachAddress(t *testing.T) {
	c, d := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000)
	address := listen(t, func(p *peer) {
		switch {
		case p.asked.Type != dhcpv6.MessageActiveLeasequery && p.about("x"):
			answer(101, c)(p)
		case p.asked.Type != dhcpv6.MessageActiveLeasequery:
			answer(101, d)(p)
		case p.about("x"):
			refuse(dhcpv6.StatusNotConfigured)(p)
		default:
			subscription(0, 100, stay)(p)
		}
	})
	_, port, err := net.SplitHostPort(address)
	errtest.Must(t, err)
	config := Config{Servers: []string{"server.example:" + port}, RelayIDs: [][]byte{[]byte("x"), []byte("y")}, Active: true}
	config.Requestor.ClientID = ownID
	config.Requestor.Lookup = func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.IPv6Loopback(), netip.IPv6Loopback()}, nil
	}
	s, err := New(config)
	errtest.Must(t, err)
	m := newModel(t)
	ctx := run(t, s, m)
	m.until(ctx, "everything was told", func() bool { return m.has(na, nb) })
	if got := s.Condition().Trouble; !strings.Contains(got, "relay-id 78") || strings.Contains(got, "subscriptions failed") {
		t.Errorf("trouble %q", got)
	}
}

// A server that has no leader for a moment refuses one subscription, and the query instead of it. The other subscriptions go on, and what was
// wrong with all of them before is no trouble any more.
func TestABriefRefusalEndsNoOtherSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000)
		leaderless := refuse(dhcpv6.StatusQueryTerminated)
		stage := newStage(t, map[string][]script{"a": {
			subscription(0, 100, stay), answer(101, c),
			leaderless, leaderless, leaderless, answer(101, d),
			refuse(dhcpv6.StatusNotAllowed), answer(400, d),
		}})
		config := oneActive
		config.RelayIDs = twoRelays.RelayIDs
		s, m := stage.source(config, "a"), newModel(t)
		s.tooFewConnections = true
		s.troubles.set(subscribing, errNoRoom)
		ctx, cancel := context.WithTimeout(run(t, s, m), DefaultActiveEvery/2)
		defer cancel()
		m.until(ctx, "everything was told", func() bool { return m.ends() == 1 })
		synctest.Wait()
		if got := s.Condition().Trouble; !strings.HasPrefix(got, "relay-id 79: ") || strings.Contains(got, errNoRoom.Error()) || m.number != 1 || !m.has(na, nb) || stage.left() > 0 {
			t.Errorf("trouble %q, %d statements, %d scripts left; stated %q", got, m.number, stage.left(), m.lines)
		}
	})
}
