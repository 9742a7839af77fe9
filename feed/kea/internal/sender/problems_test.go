package sender_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sender"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// ledServer is a Server whose readers do not run: the test calls them.
type ledServer struct {
	*kea.Server
	t    *testing.T
	fake *keatest.ChangingKea
	run  *sender.Run
}

// newLedServer returns a ledServer for a Kea that does not store relay data.
func newLedServer(t *testing.T, config kea.ServerConfig, hooks string) ledServer {
	t.Helper()
	k := &keatest.ChangingKea{Began: time.Now(), Hooks: hooks}
	k.Subnets.Store(1)
	k.Leased.Store(1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		k.ServeHTTP(answer, r)
		_, _ = io.WriteString(w, strings.Replace(answer.Body.String(), `"store-extended-info":true,`, "", 1))
	}))
	t.Cleanup(server.Close)
	config.Control = keatest.NewControl(t, control.ControlConfig{URL: server.URL})
	s, err := kea.NewServer(config)
	errtest.Must(t, err)
	return ledServer{s, t, k, keatest.Sender(s).NewRun(t.Context(), keatest.NewClusterSink(time.Now))}
}

func (s ledServer) pageReader() *pages.PageReader {
	return s.run.Lister.Reader.(*pages.PageReader)
}

// describeFile has the input of the lease file read Kea's configuration. Whether Kea writes that file does not matter.
func (s ledServer) describeFile() {
	_ = s.run.Journal.Reader.(*leasefile.Input).Describe(s.t.Context(), &input.Begin{}, keatest.Discard)
}

// list reads Kea's pages once.
func (s ledServer) list() {
	s.t.Helper()
	errtest.Must(s.t, s.pageReader().Resync(s.t.Context(), "a test", keatest.Discard))
}

// wantAway checks Condition.Away of the present state twice: for an IPv6 source and for an IPv4 source.
func (s ledServer) wantAway(when string, ipv6, ipv4 bool) {
	s.t.Helper()
	defer keatest.State(s.Server).Family.Set(keatest.State(s.Server).Family.Get())
	for family, want := range map[scan.Family]bool{scan.IPv6: ipv6, scan.IPv4: ipv4} {
		keatest.State(s.Server).Family.Set(family)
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
		s := newLedServer(t, kea.ServerConfig{Push: keatest.IdleListener{}}, "")
		s.list()
		check(s, "")
		s.fake.Granted.Add(1)
		s.list()
		check(s, `"peers"`)
	})
	t.Run("pushes are turned off beside a lease file", func(t *testing.T) {
		s := newLedServer(t, kea.ServerConfig{Leases: "leases", Push: keatest.IdleListener{}}, `{"parameters":{"high-availability":[{"send-lease-updates": false}]}}`)
		s.describeFile()
		s.list()
		check(s, kea.ErrNoUpdates.Error())
	})
}

func TestAwayWhileKeaIsUnreachable(t *testing.T) {
	s := newLedServer(t, kea.ServerConfig{}, "")
	s.list()
	s.wantAway("at rest", false, false)
	keatest.State(s.Server).NoteAnswer(io.EOF)
	s.wantAway("unreachable", true, true)
	keatest.State(s.Server).NoteAnswer(nil)
	s.wantAway("it answers again", true, true)
	errtest.Must(t, s.pageReader().Resync(t.Context(), "a test", func(_ context.Context, c input.Message) error {
		isBegin := keatest.Is[*input.Begin](c)
		s.wantAway("during the resync", isBegin, isBegin)
		return nil
	}))
	s.wantAway("after the resync", false, false)
}

func TestAwayWhilePagesRepeat(t *testing.T) {
	s, begins := newLedServer(t, kea.ServerConfig{Page: 1}, ""), 0 // each page has the same lease
	err := s.pageReader().Resync(t.Context(), "a test", func(_ context.Context, c input.Message) error {
		if !keatest.Is[*input.Begin](c) {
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
		s := newLedServer(t, kea.ServerConfig{Push: keatest.IdleListener{}}, hooks)
		s.list()
		s.wantAway(name+", at rest", false, false)
		s.fake.Granted.Add(1)
		s.list()
		s.wantAway(name+", a lease without a push", false, true)
		keatest.Reporter(s.Server).Pushed.Add(1)
		s.wantAway(name+", after a push", false, false)
	}
}

func TestAwayAfterALostPush(t *testing.T) {
	for _, leases := range []string{"", "leases"} { // a lease file has every change
		s := newLedServer(t, kea.ServerConfig{Leases: leases, Push: keatest.IdleListener{}}, "")
		keatest.Reporter(s.Server).NoteLostPush()
		s.wantAway("lost", false, leases == "")
		errtest.Must(t, s.run.Handle(t.Context(), merge.Lister, &input.Begin{}))
		s.wantAway("during the resync", false, leases == "")
		errtest.Must(t, s.run.Handle(t.Context(), merge.Lister, input.End{}))
		s.wantAway("after the resync", false, false)
	}
}

func TestAwayWhileThePairIsCut(t *testing.T) {
	s := newLedServer(t, kea.ServerConfig{}, "")
	for pair, want := range map[control.HARelationship]bool{
		{State: "hot-standby"}: false, {State: "hot-standby", Interrupted: true}: true, {State: "terminated"}: true, {State: "partner-down"}: false,
	} {
		keatest.Config(s.Server).Control.Last.Store(&control.Health{Pairs: []control.HARelationship{pair}})
		s.wantAway(pair.State, false, want)
	}
}

func TestAwayAfterAReaderHasFailed(t *testing.T) {
	s := newLedServer(t, kea.ServerConfig{Leases: "leases"}, "")
	w := s.run.Journal
	w.Messages = make(chan input.Message, 3)
	s.describeFile()
	w.NoteFailure(errors.New("not Kea's file"))
	errtest.Must(t, w.Send(t.Context(), input.End{}))
	s.wantAway("failed", false, true)
	if c := s.Condition(); c.Trouble != "not Kea's file" || !c.NoRelayData {
		t.Errorf("failed: %+v", c)
	}
	errtest.Must(t, w.Send(t.Context(), &input.Begin{}))
	s.wantAway("during the resync", false, true)
	errtest.Must(t, w.Send(t.Context(), input.End{}))
	s.wantAway("after the resync", false, false)
}

func TestAwayWhileTheFileIsDead(t *testing.T) {
	now := time.Now()
	s := newLedServer(t, keatest.WithClock(kea.ServerConfig{Leases: "leases"}, func() time.Time { return now }), "")
	file := s.run.Journal.Reader.(*leasefile.Input)
	file.NoteListed(now.Unix())
	s.wantAway("the line may be on its way", false, false)
	now = now.Add(2 * leasefile.MaxLag)
	s.wantAway("the file lacks Kea's newest lease", false, true)
	file.Evidence.NoteSending(input.Changes{})
	file.Evidence.NoteSent()
	s.wantAway("the file has grown", false, false)
}

// stuck is an input that has these problems.
type stuck string

func (s stuck) Problems() (l problem.List) {
	for text := range strings.SplitSeq(string(s), "; ") {
		l = l.Add(problem.Problem{Code: problem.Fault, Text: text})
	}
	return l
}

func (stuck) Read(context.Context, <-chan struct{}, input.Send) error {
	return nil
}

// TestTroubleIsToldOnce: a Kea that is away is the trouble of every input that asks it.
func TestTroubleIsToldOnce(t *testing.T) {
	for _, tc := range []struct{ file, pages, want string }{
		{"Kea is away", "Kea is away", "Kea is away"},
		{"no file; Kea is away", "Kea is away", "no file; Kea is away"},
		{"no file", "Kea is away", "no file; Kea is away"},
		{"", "Kea is away", "Kea is away"},
		{"no file", "", "no file"},
	} {
		h := keatest.NewHand(t, true)
		h.Running.Journal.Reader, h.Running.Lister.Reader = stuck(tc.file), stuck(tc.pages)
		if got := h.Condition().Trouble; got != tc.want {
			t.Errorf("%q and %q: %q, want %q", tc.file, tc.pages, got, tc.want)
		}
	}
}
