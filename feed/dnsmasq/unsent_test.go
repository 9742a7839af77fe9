package dnsmasq

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// handBell rings when the test sends to it.
type handBell chan struct{}

func (handBell) Close() error { return nil }
func (b handBell) Wait(ctx context.Context, _ <-chan struct{}, _ time.Duration) (none doorbell.Wakeup, err error) {
	select {
	case <-b:
	case <-ctx.Done():
	}
	return none, ctx.Err()
}

// scripted is a running IPv4 source in a bubble of synctest. The test plays dnsmasq and its script. It is also the source's sink.
type scripted struct {
	*leasetest.Sink
	looker
	follower *follower
	bell     handBell
	sent     []string
}

// newScripted returns when the lease of host 8 was sent.
func newScripted(t *testing.T) *scripted {
	source, err := New(Config{IPv4: true, Leases: filepath.Join(t.TempDir(), "leases")})
	errtest.Must(t, err)
	s := &scripted{Sink: leasetest.NewSink(time.Time{}), Source: source, t: t, bell: make(handBell)}
	source.newBell = func() bell { return s.bell }
	s.follower = &follower{source: source, sink: s, resyncDue: true}
	s.write(s.config.Leases, line4(8))
	done := make(chan error)
	go func() { done <- s.follower.run(t.Context()) }()
	t.Cleanup(func() { <-done })
	s.pass(settleTime)
	s.expect("at the start", "192.0.2.8")
	return s
}

func (s *scripted) Change(ctx context.Context, c *ingestv1.Change) error {
	if l := c.GetUpsert4(); l != nil {
		s.sent = append(s.sent, fmt.Sprintf("192.0.2.%d%s", l.Address[3], strings.Replace(string(l.RelayAgentInfo), "\x01\x04", " ", 1)))
	} else {
		s.sent = append(s.sent, "end")
	}
	return s.Sink.Change(ctx, c)
}

func (s *scripted) pass(d time.Duration) {
	<-time.After(d) // of the fake clock
	synctest.Wait()
}

// file writes these lines before that of host 8, and returns when the source has accepted the file.
func (s *scripted) file(lines string) {
	s.write(s.config.Leases, lines+line4(8))
	s.bell <- struct{}{}
	s.pass(settleTime)
}

// script reports an event while the source is idle. port has four octets, or is empty.
func (s *scripted) script(action string, host int, port string) {
	e, err := parseEvent(fmt.Appendf(nil, `{"args":[%q,"02:00:5e:00:53:%02x","192.0.2.%d"],"environment":{"DNSMASQ_LEASE_EXPIRES":"0","DNSMASQ_CIRCUIT_ID":%q}}`,
		action, host, host, port))
	errtest.Must(s.t, err)
	errtest.Must(s.t, s.follower.handleEvent(s.t.Context(), delivery{e, time.Now(), make(chan error, 1)}))
}

// expect checks what was sent since the last call.
func (s *scripted) expect(when string, want ...string) {
	s.t.Helper()
	if !slices.Equal(s.sent, want) {
		s.t.Errorf("%s: sent %q, want %q", when, s.sent, want)
	}
	s.sent = nil
}

func TestNewLeaseWaitsForItsEvent(t *testing.T) {
	for name, next := range map[string]func(*scripted){
		"the event has the line": func(s *scripted) {
			s.script("add", 9, "eth9")
			s.expect("after the event", "192.0.2.9 eth9")
		},
		"the event adds nothing": func(s *scripted) {
			s.script("add", 9, "")
			s.expect("after the event", "192.0.2.9")
		},
		"the event is late": func(s *scripted) {
			s.pass(scriptTimeout - time.Millisecond)
			s.expect("before the timeout")
			s.pass(time.Millisecond)
			s.expect("at the timeout", "192.0.2.9")
			s.script("add", 9, "eth9")
			s.expect("after the event", "192.0.2.9 eth9")
		},
		"a look": func(s *scripted) {
			began := time.Now()
			if p, proves := s.look(); !proves || len(p.LeftOut) > 0 || time.Since(began) > settleTime {
				s.t.Errorf("%+v after %v", p, time.Since(began))
			}
			s.expect("after the look", "192.0.2.9")
		},
		"a resync": func(s *scripted) {
			errtest.Must(s.t, s.follower.resync(s.t.Context()))
			s.expect("after the resync", "192.0.2.8", "192.0.2.9")
		},
		"a release": func(s *scripted) {
			s.file("")
			s.script("del", 9, "")
			s.expect("after the release", "192.0.2.9", "end")
		},
		"another client": func(s *scripted) {
			s.file(strings.Replace(line4(9), "53:09", "53:ff", 1))
			s.expect("after the file", "192.0.2.9")
			s.pass(scriptTimeout)
			s.expect("at the timeout", "192.0.2.9")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScripted(t)
				s.script("old", 8, "")
				s.file(line4(9))
				s.expect("before the event")
				next(s)
				s.pass(2 * scriptTimeout)
				s.expect("later")
			})
		})
	}
}

func TestLeasesThatDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t)
		lines := line4(9)
		s.file(lines)
		s.expect("without a script", "192.0.2.9")

		s.script("add", 10, "et10")
		lines += line4(10)
		s.file(lines)
		s.expect("the event came first", "192.0.2.10 et10")

		lines += line4(11) + "agent-info 192.0.2.11 01:04:65:74:31:31\n"
		s.file(lines)
		s.expect("the file has the line", "192.0.2.11 et11")

		s.file(strings.Replace(lines, "192.0.2.9 *", "192.0.2.9 name", 1))
		s.expect("a known lease changes", "192.0.2.9")
	})
}
