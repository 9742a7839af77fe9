package kea

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
)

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
	asked := newTestControl(t, control.ControlConfig{URL: server.URL})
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
