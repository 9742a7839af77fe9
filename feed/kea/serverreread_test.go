package kea

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/internal/errtest"
)

// TestQuestionOutlivesARun: an address that was to be asked for when a run ended is asked for in the next.
func TestQuestionOutlivesARun(t *testing.T) {
	kea := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		write(w, http.StatusOK, []response{{Result: control.ResultEmpty}})
	}))
	defer kea.Close()
	asked := newTestControl(t, control.ControlConfig{URL: kea.URL})
	r, out := newLeaseLookup(), make(chan lookupResult)
	run := func(ctx context.Context) { r.run(ctx, asked, func(string, ...any) {}, out) }
	q := lookupRequest{prefix: numbered(1, 0).Prefix, due: time.Now().Add(time.Hour)}
	r.add(q)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	run(ended)
	r.waiting[0].due = time.Time{}
	if !r.add(lookupRequest{prefix: q.prefix}) {
		t.Fatal("no room")
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); run(ctx) }()
	if a := <-out; a.prefix != q.prefix || a.lost || a.row != nil {
		t.Errorf("%+v", a)
	}
	cancel()
	<-done
}

// TestOneQuestionInVainIsEnough: a full statement answers all others.
func TestOneQuestionInVainIsEnough(t *testing.T) {
	l := listen(t)
	address := l.Addr().(*net.TCPAddr).String()
	l.Close()
	r, out := newLeaseLookup(), make(chan lookupResult, 10)
	for i := range 5 {
		r.add(lookupRequest{prefix: numbered(i+1, 0).Prefix})
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.run(ctx, newTestControl(t, control.ControlConfig{URL: "http://" + address}), func(string, ...any) {}, out)
	}()
	if a := <-out; !a.lost {
		t.Errorf("%+v", a)
	}
	if !r.add(lookupRequest{prefix: numbered(9, 0).Prefix}) {
		t.Error("no room")
	}
	if a := <-out; a.prefix != numbered(9, 0).Prefix {
		t.Errorf("%v is asked for", a.prefix)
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
			kea := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				var c recordedCommand
				if json.NewDecoder(r.Body).Decode(&c) != nil || c.Command != "status-get" {
					write(w, http.StatusOK, []response{{Result: control.ResultEmpty}})
					return
				}
				fmt.Fprintf(w, `[{"result":0,"arguments":{"pid":1,"uptime":%d,"reload":%d,"high-availability":[{"ha-servers":{"local":{"state":%q},"remote":{"last-state":%q}}}]}}]`,
					uptime(began), uptime(began), tc.state, tc.partner)
			}))
			defer kea.Close()
			h := newHand(t, false)
			h.pump.config.Control = newTestControl(t, control.ControlConfig{URL: kea.URL})
			if _, err := h.pump.config.Control.Health(t.Context()); err != nil {
				t.Fatal(err)
			}
			h.push(numbered(1, someCLTT-60))
			h.holds(1)
			if lag := h.pump.lookup.waiting[0].due.Sub(h.now); lag != tc.lag {
				t.Errorf("Kea is asked after %v, want %v", lag, tc.lag)
			}
			h.pump.lookup.waiting[0].due = time.Time{}
			ctx, cancel := context.WithCancel(t.Context())
			answers, done := make(chan lookupResult), make(chan struct{})
			go func() {
				defer close(done)
				h.pump.lookup.run(ctx, h.pump.config.Control, func(string, ...any) {}, answers)
			}()
			a := <-answers
			cancel()
			<-done
			a.asked = h.tick()
			errtest.Must(t, h.pump.answered(t.Context(), a))
			if tc.ends {
				h.holds()
			} else {
				h.holds(1)
			}
		})
	}
}

// TestOlderLeaseOfAKeaThatMayLackNewerOnes is not told in the place of what its HA partner has given since.
func TestOlderLeaseOfAKeaThatMayLackNewerOnes(t *testing.T) {
	for _, alone := range []bool{false, true} {
		h := newHand(t, false)
		h.push(numbered(1, someCLTT))
		old, q := numbered(1, someCLTT-60), lookupRequest{prefix: numbered(1, 0).Prefix, at: someCLTT}
		errtest.Must(t, h.pump.answered(t.Context(), lookupResult{lookupRequest: q, row: &old, asked: h.tick(), alone: alone}))
		if stamp := h.sink.leases[old.Prefix].GetStamp(); (stamp == someCLTT) != alone {
			t.Errorf("alone %v: a lease of %d", alone, stamp)
		}
	}
}
