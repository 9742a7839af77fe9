package systemtest

import (
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestAskedAtTheAck asks a follower for each lease at the instant of its DHCPACK, as a CMTS does. No lease gets a "no": not in a healthy
// cluster, not while the agent is frozen, and not while the leader is killed.
func TestAskedAtTheAck(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, kind := range []string{"kea", "dhcpd", "dnsmasq"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			askAtTheAck(t, kind, slowtest.Size(40, 1000))
		})
	}
}

func askAtTheAck(t *testing.T, kind string, leases int) {
	const silence = 1500 * time.Millisecond // longer than udp.hold, after which a node drops a query
	l := newProofLab(t)
	s := l.site(kind, 8000, time.Hour)
	server := s.servers[0]
	asked, client := l.follower(), uint32(0)
	var addresses []netip.Addr
	// lease gets new leases and asks for each. It returns how many queries got DHCPLEASEACTIVE in time; the book counts each "no".
	lease := func(n int, patience time.Duration) (active int) {
		for range n {
			client++
			address := l.newLease(s, client)
			for _, answer := range []proofQuery{l.asker.byAddress(asked, address), l.asker.byMAC(asked, client)} {
				if answerWithin(answer, patience) == answerActive {
					active++
				}
			}
			addresses = append(addresses, address)
		}
		return active
	}
	answersAll := func(part string) {
		l.awaitAnswer(asked, s, s.free, answerUnassigned)
		for _, address := range addresses {
			l.awaitAnswer(asked, s, address, answerActive)
		}
		t.Logf("until the end of the part %q: %d leases, %v", part, client, l.asker.counts())
		if _, denials := l.book.countLeases(s); denials > 0 {
			t.Fatalf(`%d queries for a lease in use got a "no"`, denials)
		}
		addresses = nil
	}

	answersAll("start")
	active := lease(leases, silence)
	if t.Logf("healthy: %d of %d queries got %s", active, 2*leases, answerActive); active < 2*leases*9/10 {
		t.Error("a healthy cluster must answer nearly all")
	}
	clitest.Until(t, clitest.Deadline(t, time.Minute), "a client without a lease is unknown", func() bool {
		return answerWithin(l.asker.byMAC(asked, client+1), silence) == answerUnknown
	})
	answersAll("healthy")

	server.agent.Freeze()
	lease(leases/2, time.Millisecond)
	if got := answerWithin(l.asker.byAddress(asked, s.free), silence); got != answerNone {
		t.Errorf("%s for a free address while the agent is frozen", got)
	}
	lease(leases/2, time.Millisecond) // the last of these queries still wait when the agent goes on
	server.agent.Thaw()
	answersAll("frozen")

	asked = l.follower()
	leader := l.Leader(t)
	lease(leases/4, 0) // these queries wait for the leader when it dies
	leader.Kill()
	clitest.Until(t, clitest.Deadline(t, time.Minute), "new leases are answered again", func() bool {
		lease(10, time.Millisecond)
		return lease(1, 100*time.Millisecond) > 0
	})
	lease(leases*3/4, time.Millisecond)
	answersAll("leader killed")
}
