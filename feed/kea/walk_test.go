package kea

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// book is what a consumer of a way makes of it.
type book struct {
	mu       sync.Mutex
	leases   map[string]string // stated by the statement under way, or the last
	whole    map[string]string // as the newest statement that ended left them
	links    []binding.Link
	linked   bool
	partial  bool
	open     bool // a statement is under way
	begins   int
	ends     int
	pages    int
	latest   time.Time
	disorder string
	hook     func(page int) // run within the way, after each page of a statement
}

func (b *book) take(ctx context.Context, c input.Message) error {
	b.mu.Lock()
	switch {
	case is[*input.Begin](c):
		b.leases, b.links, b.linked, b.partial = map[string]string{}, c.(*input.Begin).Links, c.(*input.Begin).AllLinks, c.(*input.Begin).Partial
		b.begins, b.open, b.pages = b.begins+1, true, 0
		b.latest = time.Now()
	case is[input.End](c):
		b.ends++
		b.open, b.whole = false, maps.Clone(b.leases)
	case is[input.ReceiptRequest](c):
		acknowledge(c)
	default:
		if askedAt(c).Before(b.latest) || askedAt(c).After(time.Now()) || is[input.Changes](c) || len(rowsOf(c)) == 0 {
			b.disorder = "a page asked at the wrong time, of events, or empty"
		}
		b.latest = askedAt(c)
		b.pages++
		for _, r := range rowsOf(c) {
			b.leases[r.Prefix.Addr().String()] = summaryOf(r)
		}
	}
	hook, page := b.hook, b.pages
	b.mu.Unlock()
	if hook != nil && page > 0 && len(rowsOf(c)) > 0 {
		hook(page)
	}
	return ctx.Err()
}

// acknowledge gives the receipt of a cluster that has everything.
func acknowledge(c input.Message) {
	receipt := make(chan struct{})
	close(receipt)
	c.(input.ReceiptRequest) <- receipt
}

// get is a value of the book under its lock.
func get[T any](b *book, f func() T) T {
	b.mu.Lock()
	defer b.mu.Unlock()
	return f()
}

// complete waits until so many statements have ended, and gives what the newest of them had, although another may have begun.
func (b *book) complete(t *testing.T, ends int) map[string]string {
	t.Helper()
	waittest.Until(t, "a full statement ends", func() bool { return get(b, func() int { return b.ends }) >= ends })
	return get(b, func() map[string]string { return b.whole })
}

// follow runs a walk until the test ends.
func follow(t *testing.T, config pages.PageReaderConfig, b *book) (w *pages.PageReader, ring chan struct{}) {
	t.Helper()
	if config.Pause == nil {
		config.Pause = func(time.Duration) time.Duration { return 0 }
	}
	if config.Kea.PollInterval == keastate.IdlePoll {
		config.Kea.PollInterval = 20 * time.Millisecond
	}
	w, ring = pages.NewPageReader(config), make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	var poller sync.WaitGroup
	poller.Go(func() { config.Kea.Poll(ctx) })
	go func() { done <- w.Read(ctx, ring, b.take) }()
	t.Cleanup(func() {
		cancel()
		poller.Wait()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("the walk ended with %v", err)
		}
		if b.disorder != "" {
			t.Error(b.disorder)
		}
	})
	return w, ring
}

func TestWalkEqualsGetAll(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := newKea(t, nil)
	k.start()
	k.addMany(0, 2000)
	want := k.all()
	if len(want) != 2000 {
		t.Fatalf("Kea has %d leases", len(want))
	}
	for _, size := range []int{100, 250, 1000, 2000, 3000} {
		b := &book{}
		_, _ = follow(t, pages.PageReaderConfig{Kea: stateOf(k.asks()), Page: size}, b)
		if got := b.complete(t, 1); !maps.Equal(want, got) {
			t.Fatalf("pages of %d (-Kea +walk):\n%.3000s", size, cmp.Diff(want, got))
		}
		names := []string{}
		for _, l := range b.links {
			names = append(names, l.Label)
		}
		if !b.linked || !slices.Equal(names, []string{"subnet 1", "subnet 2"}) || len(b.links[0].Relays) != 1 || b.partial {
			t.Errorf("links %v, known %v, partial %v", b.links, b.linked, b.partial)
		}
	}
}

func TestWalkOfChangingKea(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := newKea(t, nil)
	k.start()
	k.addMany(1<<20, 1000) // these stay
	stays := k.all()
	k.addMany(0, 1000)
	b := &book{}
	b.hook = func(page int) {
		if page > 8 {
			return
		}
		// Before the cursor and behind it: new ones, and an end.
		k.addMany(2000+10*page, 10)
		k.addMany(1<<21+10*page, 10)
		for _, i := range []int{20 * page, 20*page + 500} {
			k.must("lease6-del", map[string]any{"ip-address": madeLease(i)["ip-address"], "type": madeLease(i)["type"]}, nil)
		}
	}
	_, ring := follow(t, pages.PageReaderConfig{Kea: stateOf(k.asks()), Page: 100}, b)
	got := b.complete(t, 1)
	for a, want := range stays {
		if got[a] != want {
			t.Fatalf("%s: %q, want %q: it was there all the time", a, got[a], want)
		}
	}
	get(b, func() bool { b.hook = nil; return true })
	ring <- struct{}{}
	if want, got := k.all(), b.complete(t, 2); !maps.Equal(want, got) {
		t.Errorf("quiet again (-Kea +walk):\n%.3000s", cmp.Diff(want, got))
	}
	k.must("lease6-wipe", map[string]any{"subnet-id": 1}, nil)
	ring <- struct{}{}
	if want, got := k.all(), b.complete(t, 3); !maps.Equal(want, got) || len(got) != 0 {
		t.Errorf("wiped: Kea has %d, the walk found %d", len(want), len(got))
	}
}

func TestWalkBeginsAnewWhenKeaRestarts(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := newKea(t, nil)
	k.start()
	k.addMany(0, 1000)
	b := &book{}
	restarted := false
	b.hook = func(page int) {
		if page == 4 && !restarted {
			restarted = true
			k.stop()
			k.start()
		}
	}
	w, _ := follow(t, pages.PageReaderConfig{Kea: stateOf(k.asks()), Page: 100}, b)
	got := b.complete(t, 1)
	if want := k.all(); !maps.Equal(want, got) {
		t.Errorf("(-Kea +walk):\n%.3000s", cmp.Diff(want, got))
	}
	if begins := get(b, func() int { return b.begins }); begins < 2 {
		t.Errorf("%d begins: the statement was not begun anew", begins)
	}
	// Between statements: away, and back with other leases and another subnet.
	ends := get(b, func() int { return b.ends })
	k.stop()
	waittest.Until(t, "trouble tells that Kea is away", func() bool { return strings.Contains(w.Problems().Trouble(), k.socket) })
	k.configure(map[string]any{"subnet6": []any{map[string]any{"id": 7, "subnet": "2001:db8:1::/64"}}})
	k.start()
	b.complete(t, ends+1)
	waittest.Until(t, "the new link is told", func() bool {
		return get(b, func() bool { return !b.open && len(b.links) == 1 && b.links[0].Label == "subnet 7" })
	})
	waittest.Until(t, "no trouble", func() bool { return w.Problems().Trouble() == "" })
	// Read anew without a restart.
	k.configure(map[string]any{"subnet6": []any{map[string]any{"id": 8, "subnet": "2001:db8:1::/64"}}})
	waittest.Until(t, "the configuration is old enough to tell", func() bool {
		var status struct{ Reload int }
		k.must("status-get", nil, &status)
		return status.Reload >= 2 // whole seconds
	})
	k.must("config-reload", nil, nil)
	waittest.Until(t, "the reloaded link is told", func() bool {
		return get(b, func() bool { return !b.open && len(b.links) == 1 && b.links[0].Label == "subnet 8" })
	})
}

func TestWalkWaitsForKea(t *testing.T) {
	k := newKea(t, nil)
	b := &book{}
	w, _ := follow(t, pages.PageReaderConfig{Kea: stateOf(k.asks())}, b)
	waittest.Until(t, "trouble", func() bool { return strings.Contains(w.Problems().Trouble(), "is Kea running") })
	k.start()
	if got := b.complete(t, 1); len(got) != 0 {
		t.Errorf("leases %v", got)
	}
	if text := w.Problems().Trouble(); text != "" {
		t.Errorf("trouble %q", text)
	}
}

// lineWriter takes each line of a log.
type lineWriter chan string

func (w lineWriter) Write(p []byte) (int, error) {
	w <- string(p)
	return len(p), nil
}

func TestWalkWithoutTheHook(t *testing.T) {
	k := newKea(t, map[string]any{"hooks-libraries": []any{}})
	k.start()
	b, logged := &book{}, make(chan string, 100)
	w, _ := follow(t, pages.PageReaderConfig{Kea: keastate.New(keastate.Config{Control: k.asks(), Log: slog.New(slog.NewTextHandler(lineWriter(logged), &slog.HandlerOptions{Level: slog.LevelWarn}))})}, b)
	line := <-logged
	for !strings.Contains(line, "retrying") {
		line = <-logged
	}
	if !strings.Contains(line, "cannot read Kea's leases") || !strings.Contains(line, "Kea lacks the hook lease_cmds: add") {
		t.Errorf("logged: %s", line)
	}
	waittest.Until(t, "trouble names the hook", func() bool { return strings.Contains(w.Problems().Trouble(), "libdhcp_lease_cmds.so") })
	if get(b, func() int { return b.ends }) != 0 {
		t.Error("a statement ended")
	}
}

// TestWalkOfLargeLeases: an answer is not taken that is longer than we keep, and the leases in it are asked for by fewer.
func TestWalkOfLargeLeases(t *testing.T) {
	leases := map[string]map[string]any{}
	for i := range 20 {
		l := madeLease(i)
		leases[l["ip-address"].(string)] = l
	}
	k := &pagesModel{leases: leases, tell: true, pid: 1, began: time.Now(), touched: map[string]bool{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var c recordedCommand
		body, _ := io.ReadAll(r.Body)
		if json.Unmarshal(body, &c) == nil && c.Command == "lease6-get-page" && c.Arguments["limit"].(float64) > 6 {
			for chunk := bytes.Repeat([]byte(" "), 1<<20); ; {
				if _, err := w.Write(chunk); err != nil {
					return
				}
			}
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		k.ServeHTTP(w, r)
	}))
	defer server.Close()
	b := &book{}
	_, _ = follow(t, pages.PageReaderConfig{Kea: stateOf(newTestControl(t, control.ControlConfig{URL: server.URL, Longest: 32 << 10})), Page: 20}, b)
	if got := b.complete(t, 1); len(got) != 20 {
		t.Errorf("%d leases", len(got))
	}
}

// TestWalkOnce: whoever keeps the schedule gets one statement for each read.
func TestWalkOnce(t *testing.T) {
	server := httptest.NewServer(&pagesModel{leases: map[string]map[string]any{"x": madeLease(0)}, tell: true, pid: 1, began: time.Now(), touched: map[string]bool{}, textual: true})
	defer server.Close()
	b := &book{}
	w := pages.NewPageReader(pages.PageReaderConfig{Kea: stateOf(newTestControl(t, control.ControlConfig{URL: server.URL})), Roles: input.Roles{Journal: true, Lister: true}})
	for n := 1; n <= 2; n++ {
		if err := w.Read(t.Context(), nil, b.take); err != nil || b.begins != n || b.ends != n || len(b.leases) != 1 {
			t.Fatalf("%d begins, %d ends, %d leases, error %v; want %d statements", b.begins, b.ends, len(b.leases), err, n)
		}
		if w.Cost <= 0 {
			t.Error("nobody knows what it cost Kea")
		}
	}
}

// TestStatementsComeSoonerWhereTheyCostLittle: what Kea does not push is known as soon as a hundredth of its time allows, unless an operator
// has said how often.
func TestStatementsComeSoonerWhereTheyCostLittle(t *testing.T) {
	push := listen(t)
	defer push.Close()
	asked := newTestControl(t, control.ControlConfig{URL: "http://127.0.0.1:1"})
	for _, tc := range []struct {
		name   string
		config ServerConfig
		cost   time.Duration
		want   time.Duration
	}{
		{"few leases", ServerConfig{Push: push}, 50 * time.Millisecond, control.DefaultPoll},
		{"200,000 leases", ServerConfig{Push: push}, 6 * time.Second, 10 * time.Minute},
		{"very many", ServerConfig{Push: push}, 2 * time.Minute, DefaultResync},
		{"few leases, and an operator who has said how often", ServerConfig{Push: push, Resync: 20 * time.Minute}, time.Millisecond, 20 * time.Minute},
		{"pages alone", ServerConfig{}, 6 * time.Second, control.DefaultPoll},
	} {
		tc.config.Control = asked
		s, err := NewServer(tc.config)
		errtest.Must(t, err)
		w := s.newPageReader().(*pages.PageReader)
		if w.Cost = tc.cost; w.Interval() != tc.want {
			t.Errorf("%s: every %v, want %v", tc.name, w.Interval(), tc.want)
		}
	}
}
