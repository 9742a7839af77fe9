package pages_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func newAsker(c keastate.Config) *pages.Asker {
	kea := keastate.New(c)
	return pages.NewAsker(kea, input.NewReporter(kea.Log, kea.Now))
}

func answersTo(out chan<- input.Answer) input.Send {
	return func(_ context.Context, m input.Message) error { out <- m.(input.Answer); return nil }
}

// TestQuestionOutlivesARun: an address that was to be asked for when a run ended is asked for in the next.
func TestQuestionOutlivesARun(t *testing.T) {
	kea := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		keatest.Respond(w, http.StatusOK, []keatest.Response{{Result: control.ResultEmpty}})
	}))
	defer kea.Close()
	asked := keatest.NewControl(t, control.ControlConfig{URL: kea.URL})
	now, out := time.Now(), make(chan input.Answer)
	ended, cancel := context.WithCancel(t.Context())
	onClock := func() {}
	r := newAsker(keastate.Config{Control: asked, Now: func() time.Time { onClock(); return now }})
	run := func(ctx context.Context) { r.Run(ctx, answersTo(out)) }
	q := input.Question{Prefix: keatest.Numbered(1, 0).Prefix, Cause: input.NotListed}
	r.Ask(q)
	onClock = cancel // the run ends when it begins to wait for the question's time
	run(ended)
	now = now.Add(pages.LagAsk)
	if !r.Ask(input.Question{Prefix: q.Prefix}) {
		t.Fatal("no room")
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); run(ctx) }()
	if a := <-out; a.Prefix != q.Prefix || a.Failed || a.Row != nil {
		t.Errorf("%+v", a)
	}
	cancel()
	<-done
}

// TestOneQuestionInVainIsEnough: a full statement answers all others.
func TestOneQuestionInVainIsEnough(t *testing.T) {
	l := keatest.Listen(t)
	address := l.Addr().(*net.TCPAddr).String()
	l.Close()
	r, out := newAsker(keastate.Config{Control: keatest.NewControl(t, control.ControlConfig{URL: "http://" + address})}), make(chan input.Answer, 10)
	for i := range 5 {
		r.Ask(input.Question{Prefix: keatest.Numbered(i+1, 0).Prefix})
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.Run(ctx, answersTo(out))
	}()
	if a := <-out; !a.Failed {
		t.Errorf("%+v", a)
	}
	if !r.Ask(input.Question{Prefix: keatest.Numbered(9, 0).Prefix}) {
		t.Error("no room")
	}
	if a := <-out; a.Prefix != keatest.Numbered(9, 0).Prefix {
		t.Errorf("%v is asked for", a.Prefix)
	}
	cancel()
	<-done
}

// TestPartnersLeaseIsNotEnded: a Kea is asked for a lease that came late, which its HA partner has given and pushed. In a pair it is asked when it
// has had time to get it. If Kea lacks the lease then, the lease has ended, unless the partner no longer sends Kea its leases.
func TestPartnersLeaseIsNotEnded(t *testing.T) {
	for _, tc := range []struct {
		state, partner string
		lag            time.Duration
		ends           bool
	}{
		{"passive-backup", "", 0, true},
		{"hot-standby", "hot-standby", pages.LagAsk, true},
		{"hot-standby", "unavailable", pages.LagAsk, false},
		{"load-balancing", "load-balancing", pages.LagAsk, true},
		{"partner-down", "unavailable", pages.LagAsk, false},
		{"terminated", "terminated", pages.LagAsk, false},
	} {
		t.Run(tc.state+", "+tc.partner, func(t *testing.T) {
			began := time.Now().Add(-time.Minute)
			fake := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				var c keatest.RecordedCommand
				if json.NewDecoder(r.Body).Decode(&c) != nil || c.Command != "status-get" {
					keatest.Respond(w, http.StatusOK, []keatest.Response{{Result: control.ResultEmpty}})
					return
				}
				fmt.Fprintf(w, `[{"result":0,"arguments":{"pid":1,"uptime":%d,"reload":%d,"high-availability":[{"ha-servers":{"local":{"state":%q},"remote":{"last-state":%q}}}]}}]`,
					keatest.Uptime(began), keatest.Uptime(began), tc.state, tc.partner)
			}))
			defer fake.Close()
			h := keatest.NewHandOf(t, kea.ServerConfig{Control: keatest.NewControl(t, control.ControlConfig{URL: fake.URL})})
			if _, err := keatest.State(h.Server).Control.Health(t.Context()); err != nil {
				t.Fatal(err)
			}
			h.Push(keatest.Numbered(1, keatest.SomeCLTT-60))
			h.Holds(1)
			if lag := h.Asker.Waiting()[0].Due.Sub(h.Now); lag != tc.lag {
				t.Errorf("Kea is asked after %v, want %v", lag, tc.lag)
			}
			h.Now = h.Now.Add(tc.lag)
			ctx, cancel := context.WithCancel(t.Context())
			answers, done := make(chan input.Answer), make(chan struct{})
			go func() {
				defer close(done)
				h.Asker.Run(ctx, answersTo(answers))
			}()
			a := <-answers
			cancel()
			<-done
			a.Asked = h.Tick()
			errtest.Must(t, h.Running.Handle(t.Context(), merge.Nobody, a))
			if tc.ends {
				h.Holds()
			} else {
				h.Holds(1)
			}
		})
	}
}

// TestOlderLeaseOfAKeaThatMayLackNewerOnes is not told in the place of what its HA partner has given since.
func TestOlderLeaseOfAKeaThatMayLackNewerOnes(t *testing.T) {
	for _, alone := range []bool{false, true} {
		h := keatest.NewHand(t, false)
		h.Push(keatest.Numbered(1, keatest.SomeCLTT))
		old, q := keatest.Numbered(1, keatest.SomeCLTT-60), input.Question{Prefix: keatest.Numbered(1, 0).Prefix, Transaction: keatest.SomeCLTT}
		errtest.Must(t, h.Running.Handle(t.Context(), merge.Nobody, input.Answer{Question: q, Row: &old, Asked: h.Tick(), Isolated: alone}))
		if stamp := h.Sink.Seen().Leases[old.Prefix].GetStamp(); (stamp == keatest.SomeCLTT) != alone {
			t.Errorf("alone %v: a lease of %d", alone, stamp)
		}
	}
}
