package kea

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/errtest"
)

// ledServer is a Server whose readers do not run: the test calls them.
type ledServer struct {
	*Server
	t   *testing.T
	kea *changingKea
}

// newLedServer returns a ledServer for a Kea that does not store relay data.
func newLedServer(t *testing.T, config ServerConfig, hooks string) ledServer {
	t.Helper()
	k := &changingKea{began: time.Now(), hooks: hooks}
	k.subnets.Store(1)
	k.leased.Store(1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		k.ServeHTTP(answer, r)
		_, _ = io.WriteString(w, strings.Replace(answer.Body.String(), `"store-extended-info":true,`, "", 1))
	}))
	t.Cleanup(server.Close)
	config.Control = newTestControl(t, control.ControlConfig{URL: server.URL})
	s, err := NewServer(config)
	errtest.Must(t, err)
	s.readers = s.newReaders()
	return ledServer{s, t, k}
}

func (s ledServer) pageReader() *pages.PageReader {
	return s.readers[len(s.readers)-1].way.(*pages.PageReader)
}

// list reads Kea's pages once.
func (s ledServer) list() {
	s.t.Helper()
	errtest.Must(s.t, s.pageReader().Statement(s.t.Context(), "a test", func(context.Context, record.Chunk) error { return nil }))
}

// wantAway checks Condition.Away of the present state twice: for an IPv6 source and for an IPv4 source.
func (s ledServer) wantAway(when string, ipv6, ipv4 bool) {
	s.t.Helper()
	defer s.family.Set(s.family.Get())
	for family, want := range map[scan.Family]bool{scan.IPv6: ipv6, scan.IPv4: ipv4} {
		s.family.Set(family)
		if c := s.Condition(); c.Away != want {
			s.t.Errorf("%s, %s: %+v", when, family.Spell("IPv6"), c)
		}
	}
}

// TestNoRelayDataBesideOtherNotices: a second notice does not hide that Kea stores no relay data.
func TestNoRelayDataBesideOtherNotices(t *testing.T) {
	check := func(s ledServer, other string) {
		s.t.Helper()
		if c := s.Condition(); !c.NoRelayData || strings.Count(c.Notice, "store-extended-info") != 1 || !strings.Contains(c.Notice, other) {
			s.t.Errorf("%+v", c)
		}
		if c := s.Condition(); !strings.Contains(c.RelayNotice, "store-extended-info") || !strings.Contains(c.OtherNotice, other) ||
			strings.Contains(c.OtherNotice, "store-extended-info") || other != "" && strings.Contains(c.RelayNotice, other) {
			s.t.Errorf("the notices are not separate: %+v", c)
		}
	}
	t.Run("pushes stop", func(t *testing.T) {
		s := newLedServer(t, ServerConfig{Push: idleListener{}}, "")
		s.list()
		check(s, "")
		s.kea.granted.Add(1)
		s.list()
		check(s, `"peers"`)
	})
	t.Run("pushes are turned off beside a lease file", func(t *testing.T) {
		s := newLedServer(t, ServerConfig{Leases: "leases", Push: idleListener{}}, `{"parameters":{"high-availability":[{"send-lease-updates": false}]}}`)
		s.readers[0].way.(*fileReader).introduce(t.Context(), &record.ResyncStart{})
		s.list()
		check(s, ErrNoUpdates.Error())
	})
}

func TestAwayWhileKeaIsUnreachable(t *testing.T) {
	s := newLedServer(t, ServerConfig{}, "")
	s.list()
	s.wantAway("at rest", false, false)
	s.pageReader().Note(io.EOF)
	s.wantAway("unreachable", true, true)
	s.pageReader().Note(nil)
	s.wantAway("it answers again", true, true)
	errtest.Must(t, s.pageReader().Statement(t.Context(), "a test", func(_ context.Context, c record.Chunk) error {
		s.wantAway("during the resync", c.Begin != nil, true)
		return nil
	}))
	s.wantAway("after the resync", false, false)
}

func TestAwayWhilePagesRepeat(t *testing.T) {
	s, begins := newLedServer(t, ServerConfig{Page: 1}, ""), 0 // each page has the same lease
	err := s.pageReader().Statement(t.Context(), "a test", func(_ context.Context, c record.Chunk) error {
		if c.Begin == nil {
			return nil
		}
		if begins++; begins == 1 {
			return nil
		}
		s.wantAway("at the second attempt", false, true)
		return io.EOF
	})
	if !errors.Is(err, io.EOF) {
		t.Error(err)
	}
}

func TestAwayWhilePushesDoNotCome(t *testing.T) {
	for name, hooks := range map[string]string{"expected": "", "turned off": `{"parameters":{"high-availability":[{"send-lease-updates": false}]}}`} {
		s := newLedServer(t, ServerConfig{Push: idleListener{}}, hooks)
		s.list()
		s.wantAway(name+", at rest", false, false)
		s.kea.granted.Add(1)
		s.list()
		s.wantAway(name+", a lease without a push", false, true)
		s.counter.add(func(t *ServerTotals) { t.Pushed++ })
		s.wantAway(name+", after a push", false, false)
	}
}

func TestAwayAfterALostPush(t *testing.T) {
	for _, leases := range []string{"", "leases"} { // a lease file has every change
		s := newLedServer(t, ServerConfig{Leases: leases, Push: idleListener{}}, "")
		s.pushMissed()
		s.wantAway("lost", false, leases == "")
		p, w := newPump(s.Server, newClusterSink(time.Now)), s.readers[len(s.readers)-1]
		errtest.Must(t, p.chunk(t.Context(), w, record.Chunk{Begin: &record.ResyncStart{}}))
		s.wantAway("during the resync", false, leases == "")
		errtest.Must(t, p.chunk(t.Context(), w, record.Chunk{End: true}))
		s.wantAway("after the resync", false, false)
	}
}

func TestAwayWhileThePairIsCut(t *testing.T) {
	s := newLedServer(t, ServerConfig{}, "")
	for pair, want := range map[control.HARelationship]bool{
		{State: "hot-standby"}: false, {State: "hot-standby", Interrupted: true}: true, {State: "terminated"}: true, {State: "partner-down"}: false,
	} {
		s.config.Control.Last.Store(&control.Health{Pairs: []control.HARelationship{pair}})
		s.wantAway(pair.State, false, want)
	}
}

func TestAwayAfterAReaderHasFailed(t *testing.T) {
	s := newLedServer(t, ServerConfig{Leases: "leases"}, "")
	w := s.readers[0]
	w.chunks = make(chan record.Chunk, 3)
	w.way.(*fileReader).introduce(t.Context(), &record.ResyncStart{})
	w.fail("not Kea's file")
	errtest.Must(t, w.out(t.Context(), record.Chunk{End: true}))
	s.wantAway("failed", false, true)
	if c := s.Condition(); c.Trouble != "not Kea's file" || !c.NoRelayData {
		t.Errorf("failed: %+v", c)
	}
	errtest.Must(t, w.out(t.Context(), record.Chunk{Begin: &record.ResyncStart{}}))
	s.wantAway("during the resync", false, true)
	errtest.Must(t, w.out(t.Context(), record.Chunk{End: true}))
	s.wantAway("after the resync", false, false)
}

func TestAwayWhileTheFileIsDead(t *testing.T) {
	now := time.Now()
	s := newLedServer(t, ServerConfig{Leases: "leases", now: func() time.Time { return now }}, "")
	evidence := s.readers[0].way.(*fileReader).evidence
	evidence.list(now.Unix())
	s.wantAway("the line may be on its way", false, false)
	now = now.Add(2 * fileLag)
	s.wantAway("the file lacks Kea's newest lease", false, true)
	evidence.reading(record.Chunk{Events: true})()
	s.wantAway("the file has grown", false, false)
}
