package pages_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// TestHashOfTheConfiguration: since Kea 2.4 a change is noticed without any lease.
func TestHashOfTheConfiguration(t *testing.T) {
	t.Parallel()
	k, asked := keatest.NewChangingKea(t, true, "")
	b := &keatest.Book{}
	keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(asked)}, b)
	b.Complete(t, 1)
	k.Subnets.Store(3)
	b.Complete(t, 2)
	if n := keatest.Get(b, func() int { return len(b.Links) }); n != 3 {
		t.Errorf("%d links, want 3", n)
	}
}

// TestPushesThatDoNotCome: Kea's configuration says so, or Kea has given leases since the last push. Then its leases are read every minute.
func TestPushesThatDoNotCome(t *testing.T) {
	t.Parallel()
	const off = `{"parameters":{"high-availability":[{"send-lease-updates": false}]}}`
	for _, hooks := range []string{off, strings.Replace(off, "false", "true", 1)} {
		k, asked := keatest.NewChangingKea(t, false, hooks)
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		errtest.Must(t, err)
		defer listener.Close()
		s, err := kea.NewServer(kea.ServerConfig{Control: asked, Push: listener, Resync: time.Hour})
		errtest.Must(t, err)
		reader := keatest.Sender(s).NewRun(t.Context(), keatest.Nowhere{}).Lister.Reader.(*pages.PageReader)
		for i, step := range []struct {
			happens func()
			silent  bool
		}{
			{func() {}, false},
			{func() { k.Granted.Add(1) }, true},
			{func() {}, true},
			{func() { k.Granted.Add(1); keatest.Reporter(s).Pushed.Add(1) }, false},
		} {
			step.happens()
			errtest.Must(t, reader.Resync(t.Context(), "a test", keatest.Discard))
			c := s.Condition()
			if strings.Contains(c.Trouble, `"send-lease-updates": false`) != (hooks == off) || strings.Contains(c.Notice, "no push has come") != (step.silent && hooks != off) ||
				(reader.Interval() == time.Minute) != (step.silent || hooks == off) {
				t.Errorf("%s, step %d: %+v, every %v", hooks, i, c, reader.Interval())
			}
		}
		file := keatest.WriteFile(t, "kea.conf", `{"Dhcp6":{"hooks-libraries":[`+hooks+"] // "+off+"\n}}")
		for _, err := range []error{kea.CheckPush(t.Context(), asked, ""), kea.CheckPush(t.Context(), nil, file)} {
			if errors.Is(err, kea.ErrNoUpdates) != (hooks == off) {
				t.Errorf("%s: check: %v", hooks, err)
			}
		}
	}
}

// TestListThatStartsAgainAndAgain: Kea restarts during each of three lists.
func TestListThatStartsAgainAndAgain(t *testing.T) {
	t.Parallel()
	k, _ := keatest.NewChangingKea(t, false, "")
	var restarts atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		k.ServeHTTP(answer, r)
		io.WriteString(w, strings.Replace(answer.Body.String(), `"pid":1`, fmt.Sprint(`"pid":1`, restarts.Load()), 1))
	}))
	defer server.Close()
	s, err := kea.NewServer(kea.ServerConfig{Control: keatest.NewControl(t, control.ControlConfig{URL: server.URL})})
	errtest.Must(t, err)
	reader := keatest.Sender(s).NewRun(t.Context(), keatest.Nowhere{}).Lister.Reader.(*pages.PageReader)
	reader.Config.Retry = time.Millisecond
	var troubled []bool
	errtest.Must(t, reader.Resync(t.Context(), "a test", func(_ context.Context, m input.Message) error {
		if _, begins := m.(*input.Begin); begins {
			if troubled = append(troubled, strings.Contains(s.Condition().Notice, "restart")); len(troubled) <= 3 {
				restarts.Add(1)
			}
		}
		return nil
	}))
	if !slices.Equal(troubled, []bool{false, false, true, true}) || strings.Contains(s.Condition().Notice, "restart") {
		t.Errorf("a notice at the begin of each list: %v; afterwards %q", troubled, s.Condition().Notice)
	}
}

func TestWalkEqualsGetAll(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(0, 2000)
	want := k.All()
	if len(want) != 2000 {
		t.Fatalf("Kea has %d leases", len(want))
	}
	for _, size := range []int{100, 250, 1000, 2000, 3000} {
		b := &keatest.Book{}
		_, _ = keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(k.Asks()), Page: size}, b)
		if got := b.Complete(t, 1); !maps.Equal(want, got) {
			t.Fatalf("pages of %d (-Kea +walk):\n%.3000s", size, cmp.Diff(want, got))
		}
		names := []string{}
		for _, l := range b.Links {
			names = append(names, l.Label)
		}
		if !b.Linked || !slices.Equal(names, []string{"subnet 1", "subnet 2"}) || len(b.Links[0].Relays) != 1 || b.Partial {
			t.Errorf("links %v, known %v, partial %v", b.Links, b.Linked, b.Partial)
		}
	}
}

func TestWalkOfChangingKea(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(1<<20, 1000) // these stay
	stays := k.All()
	k.AddMany(0, 1000)
	b := &keatest.Book{}
	b.Hook = func(page int) {
		if page > 8 {
			return
		}
		// Before the cursor and behind it: new ones, and an end.
		k.AddMany(2000+10*page, 10)
		k.AddMany(1<<21+10*page, 10)
		for _, i := range []int{20 * page, 20*page + 500} {
			k.Must("lease6-del", map[string]any{"ip-address": keatest.MadeLease(i)["ip-address"], "type": keatest.MadeLease(i)["type"]}, nil)
		}
	}
	_, ring := keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(k.Asks()), Page: 100}, b)
	got := b.Complete(t, 1)
	for a, want := range stays {
		if got[a] != want {
			t.Fatalf("%s: %q, want %q: it was there all the time", a, got[a], want)
		}
	}
	keatest.Get(b, func() bool { b.Hook = nil; return true })
	ring <- struct{}{}
	if want, got := k.All(), b.Complete(t, 2); !maps.Equal(want, got) {
		t.Errorf("quiet again (-Kea +walk):\n%.3000s", cmp.Diff(want, got))
	}
	k.Must("lease6-wipe", map[string]any{"subnet-id": 1}, nil)
	ring <- struct{}{}
	if want, got := k.All(), b.Complete(t, 3); !maps.Equal(want, got) || len(got) != 0 {
		t.Errorf("wiped: Kea has %d, the walk found %d", len(want), len(got))
	}
}

func TestWalkBeginsAnewWhenKeaRestarts(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(0, 1000)
	b := &keatest.Book{}
	restarted := false
	b.Hook = func(page int) {
		if page == 4 && !restarted {
			restarted = true
			k.Stop()
			k.Start()
		}
	}
	w, _ := keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(k.Asks()), Page: 100}, b)
	got := b.Complete(t, 1)
	if want := k.All(); !maps.Equal(want, got) {
		t.Errorf("(-Kea +walk):\n%.3000s", cmp.Diff(want, got))
	}
	if begins := keatest.Get(b, func() int { return b.Begins }); begins < 2 {
		t.Errorf("%d begins: the statement was not begun anew", begins)
	}
	// Between statements: away, and back with other leases and another subnet.
	ends := keatest.Get(b, func() int { return b.Ends })
	k.Stop()
	waittest.Until(t, "trouble tells that Kea is away", func() bool { return strings.Contains(w.Problems().Trouble(), k.Socket) })
	k.Configure(map[string]any{"subnet6": []any{map[string]any{"id": 7, "subnet": "2001:db8:1::/64"}}})
	k.Start()
	b.Complete(t, ends+1)
	waittest.Until(t, "the new link is told", func() bool {
		return keatest.Get(b, func() bool { return !b.Open && len(b.Links) == 1 && b.Links[0].Label == "subnet 7" })
	})
	waittest.Until(t, "no trouble", func() bool { return w.Problems().Trouble() == "" })
	// Read anew without a restart.
	k.Configure(map[string]any{"subnet6": []any{map[string]any{"id": 8, "subnet": "2001:db8:1::/64"}}})
	waittest.Until(t, "the configuration is old enough to tell", func() bool {
		var status struct{ Reload int }
		k.Must("status-get", nil, &status)
		return status.Reload >= 2 // whole seconds
	})
	k.Must("config-reload", nil, nil)
	waittest.Until(t, "the reloaded link is told", func() bool {
		return keatest.Get(b, func() bool { return !b.Open && len(b.Links) == 1 && b.Links[0].Label == "subnet 8" })
	})
}

func TestWalkWaitsForKea(t *testing.T) {
	k := keatest.NewKea(t, nil)
	b := &keatest.Book{}
	w, _ := keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(k.Asks())}, b)
	waittest.Until(t, "trouble", func() bool { return strings.Contains(w.Problems().Trouble(), "is Kea running") })
	k.Start()
	if got := b.Complete(t, 1); len(got) != 0 {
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
	k := keatest.NewKea(t, map[string]any{"hooks-libraries": []any{}})
	k.Start()
	b, logged := &keatest.Book{}, make(chan string, 100)
	w, _ := keatest.Follow(t, pages.PageReaderConfig{Kea: keastate.New(keastate.Config{Control: k.Asks(), Log: slog.New(slog.NewTextHandler(lineWriter(logged), &slog.HandlerOptions{Level: slog.LevelWarn}))})}, b)
	line := <-logged
	for !strings.Contains(line, "retrying") {
		line = <-logged
	}
	if !strings.Contains(line, "cannot read Kea's leases") || !strings.Contains(line, "Kea lacks the hook lease_cmds: add") {
		t.Errorf("logged: %s", line)
	}
	waittest.Until(t, "trouble names the hook", func() bool { return strings.Contains(w.Problems().Trouble(), "libdhcp_lease_cmds.so") })
	if keatest.Get(b, func() int { return b.Ends }) != 0 {
		t.Error("a statement ended")
	}
}

// TestWalkOfLargeLeases: an answer is not taken that is longer than we keep, and the leases in it are asked for by fewer.
func TestWalkOfLargeLeases(t *testing.T) {
	leases := map[string]map[string]any{}
	for i := range 20 {
		l := keatest.MadeLease(i)
		leases[l["ip-address"].(string)] = l
	}
	k := &pagesModel{leases: leases, tell: true, pid: 1, began: time.Now(), touched: map[string]bool{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var c keatest.RecordedCommand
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
	b := &keatest.Book{}
	_, _ = keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(keatest.NewControl(t, control.ControlConfig{URL: server.URL, Longest: 32 << 10})), Page: 20}, b)
	if got := b.Complete(t, 1); len(got) != 20 {
		t.Errorf("%d leases", len(got))
	}
}

// TestWalkOnce: whoever keeps the schedule gets one statement for each read.
func TestWalkOnce(t *testing.T) {
	server := httptest.NewServer(&pagesModel{leases: map[string]map[string]any{"x": keatest.MadeLease(0)}, tell: true, pid: 1, began: time.Now(), touched: map[string]bool{}, textual: true})
	defer server.Close()
	b := &keatest.Book{}
	w := pages.NewPageReader(pages.PageReaderConfig{Kea: keatest.NewState(keatest.NewControl(t, control.ControlConfig{URL: server.URL})), Roles: input.Roles{Journal: true, Lister: true}})
	for n := 1; n <= 2; n++ {
		if err := w.Read(t.Context(), nil, b.Take); err != nil || b.Begins != n || b.Ends != n || len(b.Leases) != 1 {
			t.Fatalf("%d begins, %d ends, %d leases, error %v; want %d statements", b.Begins, b.Ends, len(b.Leases), err, n)
		}
		if w.Cost <= 0 {
			t.Error("nobody knows what it cost Kea")
		}
	}
}

// TestStatementsComeSoonerWhereTheyCostLittle: what Kea does not push is known as soon as a hundredth of its time allows, unless an operator
// has said how often.
func TestStatementsComeSoonerWhereTheyCostLittle(t *testing.T) {
	push := keatest.Listen(t)
	defer push.Close()
	asked := keatest.NewControl(t, control.ControlConfig{URL: "http://127.0.0.1:1"})
	for _, tc := range []struct {
		name   string
		config kea.ServerConfig
		cost   time.Duration
		want   time.Duration
	}{
		{"few leases", kea.ServerConfig{Push: push}, 50 * time.Millisecond, control.DefaultPoll},
		{"200,000 leases", kea.ServerConfig{Push: push}, 6 * time.Second, 10 * time.Minute},
		{"very many", kea.ServerConfig{Push: push}, 2 * time.Minute, kea.DefaultResync},
		{"few leases, and an operator who has said how often", kea.ServerConfig{Push: push, Resync: 20 * time.Minute}, time.Millisecond, 20 * time.Minute},
		{"pages alone", kea.ServerConfig{}, 6 * time.Second, control.DefaultPoll},
	} {
		tc.config.Control = asked
		s, err := kea.NewServer(tc.config)
		errtest.Must(t, err)
		w := keatest.Sender(s).NewLister().(*pages.PageReader)
		if w.Cost = tc.cost; w.Interval() != tc.want {
			t.Errorf("%s: every %v, want %v", tc.name, w.Interval(), tc.want)
		}
	}
}
