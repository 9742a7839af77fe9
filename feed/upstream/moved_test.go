package upstream

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// A subscription tells that a client is no longer what it is about. Where another query is only asked again and again, the client may be what
// that one is about now: its next answer decides whether the lease has ended.
func TestAnEndWaitsForQueriesThatAreOnlyAsked(t *testing.T) {
	c, d, e := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000), with(of("e", 0), far, 5000, 9000)
	gone, moved := with(of("c", 0), na, 0, 0), with(of("c", 200), na, 4800, 8800)
	for name, tc := range map[string]struct {
		before, after []requestor.Client // the answers of the query that is only asked
		late          bool               // the end comes when the lease was found already
		stays         bool
		unread        dhcpv6.Options // a client in the later answers
	}{
		"the client has moved":                       {[]requestor.Client{d}, []requestor.Client{d, e, moved}, false, true, nil},
		"the client has moved, and its end is late":  {[]requestor.Client{d}, []requestor.Client{d, e, moved}, true, true, nil},
		"both have found it, and one still does":     {[]requestor.Client{d, c}, []requestor.Client{d, e, moved}, false, true, nil},
		"the client has let its lease go":            {[]requestor.Client{d}, []requestor.Client{d, e}, false, false, nil},
		"the client has moved, and cannot be read":   {[]requestor.Client{d}, []requestor.Client{d}, false, true, spoilt("c")},
		"somebody has moved who cannot be read":      {[]requestor.Client{d}, []requestor.Client{d}, false, true, spoilt("")},
		"another client cannot be read":              {[]requestor.Client{d}, []requestor.Client{d}, false, false, spoilt("z")},
		"both have found it, and none does any more": {[]requestor.Client{d, c}, []requestor.Client{d, e}, false, false, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var moved atomic.Bool
				leaves := make(chan struct{})
				stage := newStage(t, map[string][]script{})
				for range 60 {
					stage.add("a", func(p *peer) {
						switch active := p.asked.Type == dhcpv6.MessageActiveLeasequery; {
						case active && p.about("x"):
							subscription(0, 100, wait(leaves), tells(200, holds(&gone)), stay)(p)
						case active:
							refuse(dhcpv6.StatusQueryTerminated)(p)
						case p.about("x"):
							answer(101, c)(p)
						case !moved.Load():
							answer(101, tc.before...)(p)
						case tc.unread != nil:
							answerWith(400, holds(&d), tc.unread)(p)
						default:
							answer(400, tc.after...)(p)
						}
					})
				}
				config := oneActive
				config.RelayIDs = twoRelays.RelayIDs
				config.Requestor.Silence = 24 * time.Hour // scripts may be silent for long
				s, m := stage.source(config, "a"), newModel(t)
				ctx, cancel := context.WithTimeout(run(t, s, m), DefaultActiveEvery/2)
				defer cancel()
				m.until(ctx, "everything was told", func() bool { return m.has(na, nb) && m.ends() == 1 })
				if moved.Store(true); tc.late {
					m.until(ctx, "the lease was found", func() bool { return m.has(na, nb, far) })
				}
				close(leaves)
				<-time.After(15 * time.Minute) // it is asked every five
				synctest.Wait()
				m.mu.Lock()
				defer m.mu.Unlock()
				ended := slices.ContainsFunc(m.lines, func(l string) bool { return strings.Contains(l, " is not c's") })
				if _, has := m.held[keyOf(netip.PrefixFrom(na, 128), false)]; has != tc.stays || ended == tc.stays {
					t.Errorf("the client has its lease: %v, want %v; stated: %q", has, tc.stays, m.lines)
				}
			})
		})
	}
}

// A client moves to a query that is only asked, after its answer, and before the first answer of the query that it leaves. So neither has it, and
// the statement ends only when the first was asked again.
func TestAClientThatMovesBeforeAllWereAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000)
		stage := newStage(t, map[string][]script{"a": {
			refuse(dhcpv6.StatusNotAllowed), answer(100, d),
			subscription(0, 100, stay), func(p *peer) {
				pause(10 * time.Second)(p)
				answer(110)(p)
			},
			refuse(dhcpv6.StatusNotAllowed), answer(400, c, d),
		}})
		config := oneActive
		config.RelayIDs = twoRelays.RelayIDs
		s, m := stage.source(config, "a"), newModel(t)
		m.held[keyOf(netip.PrefixFrom(na, 128), false)] = held{duid: "c"}
		ctx, cancel := context.WithTimeout(run(t, s, m), DefaultActiveEvery/2)
		defer cancel()
		m.until(ctx, "the statement has ended", func() bool { return m.ends() == 1 })
		if !m.has(na, nb) || stage.left() > 0 {
			t.Errorf("%d scripts left, stated %q", stage.left(), m.lines)
		}
	})
}

// A client goes to another source's server, and keeps its lease: for the subscription that it has left this is an end. It has the time of the last
// transaction there, which is older than what the other source reports. A release has its own time, also if it waits for other queries.
func TestAnEndHasTheTimeOfTheLastTransaction(t *testing.T) {
	oneRelay := twoRelays
	oneRelay.RelayIDs = twoRelays.RelayIDs[:1]
	for name, config := range map[string]Config{"at once": oneRelay, "after a wait": twoRelays} {
		for said, ago := range map[string]uint32{"moved": 300, "released": 0, "released a while ago": 20} {
			t.Run(said+", "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					x := newToldOf(t, config)
					x.live(0, with(of("c", 0), na, 5000, 9000))
					<-time.After(5 * time.Minute)
					want := time.Now().Unix() - int64(ago)
					x.live(0, with(of("c", ago), na, 0, 0))
					<-time.After(time.Minute)
					for query := range x.source.queries {
						x.recordEvent(query, &requestor.Event{Kind: requestor.EventCatchUpComplete})
					}
					<-time.After(time.Minute)
					x.model.mu.Lock()
					defer x.model.mu.Unlock()
					if got := x.model.ended / 1000; !x.model.has() || got != want {
						t.Errorf("ended at %d, %d s later than it should; stated %q", got, got-want, x.model.lines)
					}
				})
			})
		}
	}
}
