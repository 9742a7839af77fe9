package upstream

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// A server whose clock was an hour ahead and has been set right says nothing that is an hour old.
func TestAClockThatIsSetBack(t *testing.T) {
	for name, active := range map[string]bool{"by bulk": false, "active": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ahead := time.Hour
				c := with(of("c", 0), na, 50, 90)
				stage := newStage(t, map[string][]script{})
				play := func(p *peer) {
					at := uint32(time.Now().Add(ahead).Unix() - epoch2000 - noon)
					if p.asked.Type != dhcpv6.MessageActiveLeasequery {
						answer(at+1, c)(p)
						return
					}
					_ = p.reply(base(at)) && (p.starts() == 0 || p.data(base(at), status(dhcpv6.StatusCatchUpComplete))) && p.read() // up to the next statement
				}
				config := twoRelays
				config.RelayIDs, config.Active, config.Every = config.RelayIDs[:1], active, DefaultEvery
				config.Requestor.Silence = 24 * time.Hour // scripts may be silent for long
				s, m := stage.source(config, "a"), newModel(t)
				stage.add("a", play, play, play, play)
				ctx := run(t, s, m)
				m.until(ctx, "it was asked", func() bool { return m.ends() == 1 })
				ahead = 0
				m.until(ctx, "it was asked again", func() bool { return m.ends() == 2 })
				m.mu.Lock()
				defer m.mu.Unlock()
				if age := time.Since(time.UnixMilli(m.held[keyOf(netip.PrefixFrom(na, 128), false)].last)); age.Abs() > 3*time.Second {
					t.Errorf("a lease that was given now is said to be %v old", age)
				}
			})
		})
	}
}

// TestAClockThatIsSetBackDuringASubscription: what is told next is dated by the new clock, and does not expire at once.
func TestAClockThatIsSetBackDuringASubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := with(of("c", 0), na, 50, 90)
		at := func(ahead time.Duration) uint32 { return uint32(time.Now().Add(ahead).Unix() - epoch2000 - noon) }
		stage := newStage(t, map[string][]script{"a": {
			func(p *peer) {
				_ = p.reply(base(at(time.Hour)))
				pause(30 * time.Second)(p)
				_ = p.data(base(at(0)), holds(&c)) && p.read()
			},
			func(p *peer) { answer(at(time.Hour) + 1)(p) },
		}})
		s, m := stage.source(oneActive, "a"), newModel(t)
		m.until(run(t, s, m), "the lease was told", func() bool { return m.has(na) })
		if age := time.Since(time.UnixMilli(m.held[keyOf(netip.PrefixFrom(na, 128), false)].last)); age.Abs() > 3*time.Second {
			t.Errorf("a lease that was given now is said to be %v old", age)
		}
	})
}

// TestDelayedMessagesAreNoClockChange: what waited while the cluster was away is as old as it says.
func TestDelayedMessagesAreNoClockChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000)
		at := func() uint32 { return uint32(time.Now().Unix() - epoch2000 - noon) }
		stage := newStage(t, map[string][]script{"a": {
			func(p *peer) {
				_ = p.reply(base(at()))
				pause(30 * time.Second)(p)
				_ = p.data(base(at()), holds(&c)) && p.data(base(at()), holds(&d)) && p.read()
			},
			func(p *peer) { answer(at() + 1)(p) },
		}})
		config := oneActive
		config.Requestor.Silence = 24 * time.Hour // scripts may be silent for long
		s, m := stage.source(config, "a"), newModel(t)
		m.away = 10 * time.Minute
		m.until(run(t, s, m), "both were told", func() bool { return m.has(na, nb) })
		if age := time.Since(time.UnixMilli(m.held[keyOf(netip.PrefixFrom(nb, 128), false)].last)); (age - 10*time.Minute).Abs() > 3*time.Second {
			t.Errorf("a lease that was given 10 minutes ago is said to be %v old", age)
		}
	})
}
