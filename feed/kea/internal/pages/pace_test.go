package pages_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// TestGlanceLooksAtKea although the next look is due in an hour.
func TestGlanceLooksAtKea(t *testing.T) {
	var looks, asked atomic.Int64
	began := time.Now()
	kea := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q keatest.RecordedCommand
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			t.Error(err)
		}
		switch q.Command {
		case "status-get":
			looks.Add(1)
			keatest.Respond(w, http.StatusOK, []keatest.Response{{Arguments: map[string]any{"pid": 7, "uptime": keatest.Uptime(began), "reload": keatest.Uptime(began)}}})
		case "lease6-get-page":
			asked.Add(1)
			keatest.Respond(w, http.StatusOK, []keatest.Response{{Result: control.ResultEmpty}})
		default:
			keatest.Respond(w, http.StatusOK, []keatest.Response{{Result: control.ResultUnsupported}})
		}
	}))
	t.Cleanup(kea.Close)
	b := &keatest.Book{}
	w, _ := keatest.Follow(t, pages.PageReaderConfig{Kea: keastate.New(keastate.Config{Control: keatest.NewControl(t, control.ControlConfig{URL: kea.URL}), PollInterval: time.Hour})}, b)
	b.Complete(t, 1)
	before := looks.Load()
	w.Config.Kea.PollSoon.Raise()
	waittest.Until(t, "a look", func() bool { return looks.Load() == before+1 })
	if asked.Load() != 1 {
		t.Errorf("%d pages", asked.Load())
	}
}

// TestConnectionsOfKeaTell when it may have begun and ended; those that never sent a command do not.
func TestConnectionsOfKeaTell(t *testing.T) {
	l := keatest.Listen(t)
	s, err := kea.NewServer(kea.ServerConfig{Push: l})
	errtest.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx) }()
	defer func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()
	told := func(what string) {
		t.Helper()
		select {
		case <-keatest.State(s).PollSoon:
		case <-ctx.Done():
			t.Fatalf("not told of %s", what)
		}
	}
	url := "http://" + l.Addr().String() + "/"
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	for range 2 {
		if reply, err := keatest.Post(ctx, client, url, `{"command":"build-report"}`, nil); err != nil || reply.Result != 0 {
			t.Fatal(reply, err)
		}
	}
	told("the first command")
	if response, err := http.Get(url); err == nil { // which closes its connection
		response.Body.Close()
	}
	if len(keatest.State(s).PollSoon) != 0 {
		t.Error("told too often")
	}
	client.CloseIdleConnections()
	told("the end of the connection")
}

func TestPausesBetweenPages(t *testing.T) {
	var received, looks atomic.Int64 // received: -1 forbidden, -2 not known to Kea
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), `"statistic-get"`) {
			t.Errorf("asked %s", body)
		}
		looks.Add(1)
		switch n := received.Load(); n {
		case -1:
			w.WriteHeader(http.StatusForbidden)
		case -2:
			io.WriteString(w, `[{"result":0,"arguments":{}}]`)
		default:
			fmt.Fprintf(w, `[{"result":0,"arguments":{"pkt6-received":[[%d,"2026-11-25 10:00:00.5"],[%d,"2026-11-25 09:00:00.5"]]}}]`, n, n-1)
		}
	}))
	defer server.Close()
	asked := keatest.NewControl(t, control.ControlConfig{URL: server.URL})
	const page, idle, busy = 10 * time.Millisecond, 2500 * time.Microsecond, 40 * time.Millisecond
	p := &pages.PagePace{Control: asked}
	expect := func(what string, want time.Duration) {
		t.Helper()
		if got := p.Pause(t.Context(), page); got != want {
			t.Errorf("%s, page %d: %v, want %v", what, p.Pages, got, want)
		}
	}
	expect("nothing is known", busy)
	for range 2 * pages.IdleLook {
		expect("no client speaks", idle)
	}
	received.Add(1)
	for p.Pages%pages.IdleLook != pages.IdleLook-1 {
		expect("not looked yet", idle)
	}
	for range pages.IdleLook {
		expect("a client speaks", busy)
	}
	expect("it has gone", idle)
	if got := p.Pause(t.Context(), time.Minute); got != pages.LongestPause {
		t.Errorf("after a page of a minute: %v", got)
	}
	if n := looks.Load(); n > int64(p.Pages/pages.IdleLook+2) {
		t.Errorf("asked %d times for %d pages", n, p.Pages)
	}
	for _, n := range []int64{-1, -2} {
		received.Store(n)
		looks.Store(0)
		p = &pages.PagePace{Control: asked}
		for range 3 * pages.IdleLook {
			expect("Kea does not tell", busy)
		}
		if looks.Load() != 1 {
			t.Errorf("asked %d times although Kea does not tell", looks.Load())
		}
	}
	received.Store(7)
	p = &pages.PagePace{Control: asked, Served: true}
	for range pages.IdleLook {
		expect("an HA partner waits", busy)
	}
	for state, want := range map[string]bool{"passive-backup": false, "hot-standby": true, "partner-down": true, "": true} {
		v := control.NewMonitor(nil)
		if v.Last.Pairs = []control.HARelationship{{State: state}}; v.Paired() != want {
			t.Errorf("paired in state %q: not %v", state, want)
		}
	}
}
