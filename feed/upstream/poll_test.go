package upstream

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// about tells whether what was asked names a relay.
func (p *peer) about(relay string) bool {
	value, _ := p.asked.Options.First(dhcpv6.OptionLQQuery)
	query, err := dhcpv6.ParseLQQuery(value)
	if err != nil {
		p.t.Error(err)
	}
	id, _ := query.Options.First(dhcpv6.OptionRelayID)
	return string(id) == relay
}

// What is wrong with the answer to one query, each time that it is asked, costs the others nothing: they are asked, and nothing is removed.
func TestABrokenAnswerCostsOnlyItself(t *testing.T) {
	c, d := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000)
	for name, broken := range map[string]script{
		"it breaks off":         func(p *peer) { p.clients(100, c) },
		"it ends with an error": func(p *peer) { _ = p.clients(100, c) && p.done(status(dhcpv6.StatusQueryTerminated)) },
		"it never begins":       func(*peer) {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stage := newStage(t, map[string][]script{})
				for range 10 {
					stage.add("a", func(p *peer) {
						if p.about("x") {
							broken(p)
						} else {
							answer(100, d)(p)
						}
					})
				}
				s, m := stage.source(twoRelays, "a"), newModel(t)
				m.held[keyOf(pd, true)] = held{duid: "somebody of before"}
				run(t, s, m)
				for stage.left() > 0 {
					<-time.After(time.Second)
				}
				synctest.Wait()
				if got := s.Condition().Trouble; !strings.Contains(got, "relay-id 78: ") {
					t.Errorf("trouble %q", got)
				}
				if h, _ := m.heldNow(nb); h.duid != "d" {
					t.Errorf("the other query's answer is not there: %q", m.lines)
				}
				if _, ok := m.held[keyOf(pd, true)]; !ok || m.ends() > 0 {
					t.Errorf("something was removed: %q", m.lines)
				}
			})
		})
	}
}

// A server may take some subscriptions and not the others, because it has no room for them: what these are about is asked for instead, again
// and again.
func TestWhatNoSubscriptionTellsOfIsAskedFor(t *testing.T) {
	c, d, e := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000), with(of("e", 0), far, 5000, 9000)
	for name, refused := range map[string]script{
		"with a status": refuse(dhcpv6.StatusQueryTerminated),
		"by a close":    func(*peer) {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bulk := []script{answer(101, d), answer(400, e)}
				stage := newStage(t, map[string][]script{})
				for range 20 {
					stage.add("a", func(p *peer) {
						switch active := p.asked.Type == dhcpv6.MessageActiveLeasequery; {
						case active && p.about("x"):
							subscription(0, 100, stay)(p)
						case active:
							refused(p)
						case p.about("x"):
							answer(101, c)(p)
						case len(bulk) > 0:
							next := bulk[0]
							bulk = bulk[1:]
							next(p)
						}
					})
				}
				config := oneActive
				config.RelayIDs = twoRelays.RelayIDs
				config.Requestor.Silence = 24 * time.Hour // scripts may be silent for long
				s, m := stage.source(config, "a"), newModel(t)
				ctx, cancel := context.WithTimeout(run(t, s, m), DefaultActiveEvery/2)
				defer cancel()
				m.until(ctx, "everything was told", func() bool { return m.has(na, nb) })
				synctest.Wait()
				if got := s.Condition().Trouble; !strings.Contains(got, "relay-id 79: the subscription failed") {
					t.Errorf("trouble %q", got)
				}
				m.until(ctx, "it was asked again", func() bool { return m.has(na, nb, far) && m.ends() == 1 })
			})
		})
	}
}

// What was wrong with a query is no trouble any more when a subscription to everything has told all that it would find.
func TestASubscriptionToEverythingEndsTheTroubleOfQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := with(of("c", 0), na, 5000, 9000)
		stage := newStage(t, map[string][]script{"a": {refuse(dhcpv6.StatusNotSupported), answer(100, c), refuse(dhcpv6.StatusNotConfigured)}})
		config := Config{Links: twoLinks.Links, Active: true, Everything: true}
		config.Requestor.Silence = 24 * time.Hour // scripts may be silent for long
		s, m := stage.source(config, "a"), newModel(t)
		ctx := run(t, s, m)
		for stage.left() > 0 {
			<-time.After(time.Second)
		}
		synctest.Wait()
		if got := s.Condition().Trouble; !strings.Contains(got, "link all by 2001:db8::: ") {
			t.Errorf("trouble %q", got)
		}
		stage.add("a", subscription(0, 900, stay), answer(901, c), answer(901))
		m.until(ctx, "everything was told", func() bool { return m.ends() == 1 })
		synctest.Wait()
		if got := s.Condition().Trouble; got != "" {
			t.Errorf("trouble %q when it is over", got)
		}
	})
}

// TestAClientThatChangesItsRelayDuringAPoll is in neither answer: the first was there before it, and the second is without it. So the first query
// is asked once more, whichever told of the client the last time, and also after a restart, when that is not known.
func TestAClientThatChangesItsRelayDuringAPoll(t *testing.T) {
	c, d := with(of("c", 0), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000)
	for name, tc := range map[string]struct {
		scripts []script
		ends    int
	}{
		"it was behind the second": {[]script{answer(100), answer(100, c, d), answer(100), answer(400), answer(400, d), answer(401, c)}, 2},
		"it was behind the first":  {[]script{answer(100, c), answer(100, d), answer(100, c), answer(400), answer(400, d), answer(401, c)}, 2},
		"after a restart":          {[]script{answer(100), answer(100, d), answer(101, c)}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stage := newStage(t, map[string][]script{"a": tc.scripts})
				s, m := stage.source(twoRelays, "a"), newModel(t)
				m.until(run(t, s, m), "the last statement has ended", func() bool { return m.ends() == tc.ends })
				if !m.has(na, nb) || stage.left() > 0 {
					t.Errorf("%d scripts left, stated %q", stage.left(), m.lines)
				}
			})
		})
	}
}

// While a poll looks for missing leases, ends that have waited may be stated. The race detector sees if both use the table at once.
func TestLeasesMayEndDuringAPoll(t *testing.T) {
	s, err := New(twoRelays)
	errtest.Must(t, err)
	teller, err := s.begin(t.Context(), newModel(t))
	errtest.Must(t, err)
	var looking sync.WaitGroup
	looking.Go(func() { teller.lacks() })
	c := with(of("c", 0), na, 5000, 9000)
	if err := teller.handleClient(&c, answerSource{link: noLink}); err != nil {
		t.Error(err)
	}
	looking.Wait()
	if err := teller.close(); err != nil {
		t.Error(err)
	}
}
