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

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// endedOfC tells whether the end of c's lease was stated.
func (m *model) endedOfC() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.lines, func(l string) bool { return strings.Contains(l, " is not c's") })
}

// A client moves to what another subscription is about, which has not begun yet, has broken off or is slow. Its lease never ends.
func TestAnEndWaitsForOtherSubscriptions(t *testing.T) {
	c, d := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000)
	gone := with(of("c", 0), na, 0, 0)
	for name, scripts := range map[string][]script{
		"it has not begun": {
			subscription(0, 100, pause(5*time.Second), tells(200, holds(&gone)), stay), answer(101, c),
			func(p *peer) {
				pause(10 * time.Second)(p)
				subscription(0, 210, stay)(p)
			}, answer(211, c, d),
		},
		"it has broken off": {
			subscription(0, 100, pause(5*time.Second), tells(200, holds(&gone)), stay), answer(101, c),
			subscription(0, 100, pause(3*time.Second)), answer(101, d),
			func(p *peer) {
				pause(10 * time.Second)(p)
				subscription(100, 210, tells(205, holds(&c)), tells(210, status(dhcpv6.StatusCatchUpComplete)), stay)(p)
			},
		},
		"it is behind": {
			subscription(0, 100, pause(5*time.Second), tells(200, holds(&gone)), stay), answer(101, c),
			subscription(0, 100, pause(time.Minute), tells(160), pause(30*time.Second), tells(200, holds(&c)), stay), answer(101, d),
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stage := newStage(t, map[string][]script{"a": scripts})
				config := oneActive
				config.RelayIDs = twoRelays.RelayIDs
				config.Requestor.Silence = 24 * time.Hour // scripts may be silent for long
				s, m := stage.source(config, "a"), newModel(t)
				run(t, s, m)
				<-time.After(5 * time.Minute)
				synctest.Wait()
				if !m.has(na, nb) || m.endedOfC() || stage.left() > 0 {
					t.Errorf("%d scripts left, stated %q", stage.left(), m.lines)
				}
			})
		})
	}
}

// If the answers to a query always break off, an end waits for it for an hour, also when everything is asked for again meanwhile. Then it is stated.
func TestAnEndDoesNotWaitForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := with(of("c", 0), na, 50_000, 90_000), with(of("d", 0), nb, 50_000, 90_000)
		gone := with(of("c", 0), na, 0, 0)
		var left atomic.Bool
		stage := newStage(t, map[string][]script{})
		for range 1000 {
			stage.add("a", func(p *peer) {
				switch active := p.asked.Type == dhcpv6.MessageActiveLeasequery; {
				case active && p.about("y"):
					refuse(dhcpv6.StatusNotAllowed)(p)
				case active && left.Load():
					subscription(again, 300, stay)(p)
				case active:
					subscription(0, 100, pause(10*time.Minute), func(*peer) { left.Store(true) }, tells(200, holds(&gone)), stay)(p)
				case p.about("y"):
					p.clients(301, d)
				case left.Load():
					answer(301)(p)
				default:
					answer(101, c)(p)
				}
			})
		}
		config := oneActive
		config.RelayIDs, config.Every = twoRelays.RelayIDs, 25*time.Minute
		config.Requestor.Silence = 24 * time.Hour // scripts may be silent for long
		s, m := stage.source(config, "a"), newModel(t)
		ctx, cancel := context.WithTimeout(run(t, s, m), 3*time.Hour)
		defer cancel()
		<-time.After(65 * time.Minute)
		if m.endedOfC() {
			t.Errorf("the end has not waited: %q", m.lines)
		}
		m.until(ctx, "the end was stated", func() bool { return m.has(nb) })
		if m.ends() > 0 || m.number < 2 {
			t.Errorf("%d statements, of which %d have ended, want several and 0", m.number, m.ends())
		}
	})
}

// A query that has failed for an hour may still have what its subscription had told. Only one that every server knows nothing of has no leases.
func TestAQueryThatFailsKeepsItsLeases(t *testing.T) {
	all := func(errs ...error) error {
		out := new(requestor.AttemptsError)
		for _, err := range errs {
			out.Attempts = append(out.Attempts, requestor.Attempt{Err: err})
		}
		return out
	}
	unknown, forbidden := &requestor.StatusError{Status: dhcpv6.StatusNotConfigured}, &requestor.StatusError{Status: dhcpv6.StatusNotAllowed}
	for name, tc := range map[string]struct {
		err  error
		left []netip.Addr
	}{
		"its answers break off":            {all(errIncomplete), []netip.Addr{na}},
		"it is not allowed":                {all(forbidden), []netip.Addr{na}},
		"one of two servers knows nothing": {all(unknown, errIncomplete), []netip.Addr{na}},
		"no server knows anything":         {all(unknown, unknown), nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newTold(t)
				c, d := with(of("c", 0), na, 50_000, 90_000), with(of("d", 0), nb, 50_000, 90_000)
				x.live(0, c, d)
				x.live(1, c)
				x.live(0, with(of("c", 0), na, 0, 0), with(of("d", 0), nb, 0, 0))
				for range 14 {
					x.recordEvent(0, &requestor.Event{Kind: requestor.EventCatchUpComplete})
					x.answered(1, time.Now(), tc.err)
					<-time.After(DefaultEvery)
				}
				x.model.mu.Lock()
				defer x.model.mu.Unlock()
				if !x.model.has(tc.left...) {
					t.Errorf("stated %q", x.model.lines)
				}
			})
		})
	}
}

// A query that failed once long ago has not failed since: its subscription worked meanwhile. An end waits for it as for any other.
func TestAnOldFailureDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTold(t)
		broken := &requestor.AttemptsError{Attempts: []requestor.Attempt{{Err: errIncomplete}}}
		c := with(of("c", 0), na, 50_000, 90_000)
		x.live(0, c)
		x.answered(1, time.Now(), broken)
		x.recordEvent(1, &requestor.Event{Kind: requestor.EventCatchUpComplete})
		x.live(0, with(of("c", 0), na, 0, 0))
		x.recordEvent(1, &requestor.Event{Kind: requestor.EventTerminated})
		<-time.After(2 * longestWait) // an outage
		x.recordEvent(0, &requestor.Event{Kind: requestor.EventCatchUpComplete})
		x.answered(1, time.Now(), broken)
		x.model.mu.Lock()
		defer x.model.mu.Unlock()
		if !x.model.has(na) {
			t.Errorf("stated %q", x.model.lines)
		}
	})
}

// An end waits, and its lease is there again, or was renewed before: it is not stated.
func TestALeaseThatReturnsHasNotEnded(t *testing.T) {
	for name, returns := range map[string]func(x *told){
		"when it was forgotten": func(x *told) {
			x.mu.Lock()
			x.source.known.sweep(0)
			x.mu.Unlock()
			<-time.After(time.Minute)
			x.asked(1, time.Now(), with(of("c", 0), na, 5000, 9000))
		},
		"for longer": func(x *told) { x.asked(1, time.Now().Add(-time.Second), with(of("c", 0), na, 5000, 9000)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newTold(t)
				x.live(0, with(of("c", 0), na, 50, 90))
				x.live(0, with(of("c", 0), na, 0, 0))
				returns(x)
				<-time.After(5 * time.Minute)
				x.recordEvent(0, &requestor.Event{Kind: requestor.EventCatchUpComplete})
				<-time.After(time.Minute)
				if x.model.endedOfC() {
					t.Errorf("stated %q", x.model.lines)
				}
			})
		})
	}
}

// told is a statement that is told messages one by one, mostly of two queries.
type told struct {
	*changeWriter
	t     *testing.T
	model *model
}

func newTold(t *testing.T) *told { return newToldOf(t, twoRelays) }

func newToldOf(t *testing.T, config Config) *told {
	s, err := New(config)
	errtest.Must(t, err)
	m := newModel(t)
	teller, err := s.begin(t.Context(), m)
	errtest.Must(t, err)
	t.Cleanup(func() {
		_ = teller.close() // its error is the end of the test's context
	})
	return &told{teller, t, m}
}

// live has the subscription to a query tell of clients.
func (x *told) live(query int, clients ...requestor.Client) {
	for _, c := range clients {
		errtest.Must(x.t, x.handleClient(&c, answerSource{query: query, link: noLink, live: true}))
	}
}

// asked has a query answered that was asked at a time.
func (x *told) asked(query int, at time.Time, clients ...requestor.Client) {
	for _, c := range clients {
		errtest.Must(x.t, x.handleClient(&c, answerSource{query: query, link: noLink, asked: at}))
	}
	x.answered(query, at, nil)
}

func (x *told) answered(query int, at time.Time, err error) {
	errtest.Must(x.t, x.changeWriter.answered(query, at, err))
}
