package kea

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// statusKea answers status-get and ha-heartbeat with texts that a test sets; an empty one is forbidden, "-" is not known.
type statusKea struct {
	status, heartbeat atomic.Value
	began             time.Time // the ages in status grow from then on; zero: they stay
}

var ages = regexp.MustCompile(`"(uptime|reload)":\d+`)

func (s *statusKea) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	text, _ := s.status.Load().(string)
	if strings.Contains(string(body), "ha-heartbeat") {
		text, _ = s.heartbeat.Load().(string)
	}
	if !s.began.IsZero() {
		text = ages.ReplaceAllStringFunc(text, func(member string) string {
			name, age, _ := strings.Cut(member, ":")
			seconds, _ := strconv.ParseInt(age, 10, 64)
			return fmt.Sprintf("%s:%d", name, seconds+uptime(s.began))
		})
	}
	switch text {
	case "":
		w.WriteHeader(http.StatusForbidden)
	case "-":
		io.WriteString(w, `[{"result":2,"text":"not supported"}]`)
	default:
		fmt.Fprintf(w, `[{"result":0,"arguments":%s}]`, text)
	}
}

// uptime is what a Kea that began then says of it. Whoever says the same number of seconds for ever begins anew every second.
func uptime(began time.Time) int64 { return int64(time.Since(began) / time.Second) }

func TestVigil(t *testing.T) {
	kea := &statusKea{began: time.Now()}
	server := httptest.NewServer(kea)
	defer server.Close()
	v := control.NewMonitor(newTestControl(t, control.ControlConfig{URL: server.URL}))
	status := func(pid, up, reload int, state string) string {
		return fmt.Sprintf(`{"pid":%d,"uptime":%d,"reload":%d,"high-availability":[{"ha-mode":"hot-standby","ha-servers":{"local":{"state":%q},"remote":{}}}]}`, pid, up, reload, state)
	}
	for i, step := range []struct {
		status, heartbeat string
		news              string
		fails             bool
	}{
		{status(1, 1000, 500, "hot-standby"), "", "", false},
		{status(1, 1000, 500, "hot-standby"), "", "", false},
		{status(2, 1000, 500, "hot-standby"), "", "restarted", false},
		{status(2, 3, 3, "waiting"), "", "restarted", false}, // the same pid, in a container
		{status(2, 3, 3, "syncing"), "", "", false},
		{status(2, 3, 3, "hot-standby"), "", "from its HA partner", false},
		{strings.Replace(status(2, 3, 3, "hot-standby"), `"remote":{}`, `"remote":{"last-state":"unavailable"}`, 1), "", "", false},
		{strings.Replace(status(2, 3, 3, "hot-standby"), `"remote":{}`, `"remote":{"communication-interrupted":true}`, 1), "", "", false},
		{status(2, 3, 3, "partner-down"), "", "", false},
		{status(3, 3, 3, "partner-down"), "", "restarted", false},
		{status(3, 3, 3, "hot-standby"), "", "from its HA partner", false},
		{status(3, 3, 3, "partner-down"), "", "", false},
		{status(2, 3, 3, "passive-backup"), "", "restarted", false},
		{status(2, 3, 0, "hot-standby"), "", "reloaded its configuration", false},
		{`[]`, "", "", true},
		{status(2, 3, 0, "hot-standby"), "", "", false},
		{`{"pid":2,"uptime":-5,"reload":99999999999999}`, "", "restarted", false},
		{"", `{"state":"backup"}`, "", false},
		{"-", `{"state":"load-balancing"}`, "from its HA partner", false},
		{"", "-", "", false}, // no HA hook
		{"", "", "", false},  // nothing may be asked
		{"", `{"state":7}`, "", true},
		{"-", `{"state":"ready"}`, "", false},
	} {
		kea.status.Store(step.status)
		kea.heartbeat.Store(step.heartbeat)
		v.Away = false
		news, err := v.Check(t.Context())
		if (err != nil) != step.fails || v.Away != step.fails {
			t.Fatalf("step %d: error %v, away %v", i, err, v.Away)
		}
		if !strings.Contains(news, step.news) || (step.news == "") != (news == "") {
			t.Errorf("step %d: news %q, want %q", i, news, step.news)
		}
	}
}

// TestVigilOfAServerThatIsBehind: it has begun again and waits for what its partner gave meanwhile.
func TestVigilOfAServerThatIsBehind(t *testing.T) {
	const synced = control.Synced
	kea := &statusKea{}
	server := httptest.NewServer(kea)
	defer server.Close()
	v := control.NewMonitor(newTestControl(t, control.ControlConfig{URL: server.URL}))
	for i, step := range []struct {
		state  string
		behind bool
		news   string
	}{
		{"waiting", true, ""}, {"syncing", true, ""}, {"ready", false, synced}, {"hot-standby", false, synced},
		{"waiting", true, ""}, {"partner-down", false, synced}, {"partner-down", false, ""},
		{"syncing", true, ""}, {"load-balancing", false, synced}, {"terminated", false, ""},
	} {
		kea.status.Store("-")
		kea.heartbeat.Store(fmt.Sprintf(`{"state":%q}`, step.state))
		news, err := v.Check(t.Context())
		if err != nil || v.Last.Behind() != step.behind || news != step.news {
			t.Errorf("step %d, %s: behind %v, news %q, error %v", i, step.state, v.Last.Behind(), news, err)
		}
	}
}

func TestMonitorLearnsOfAStateThatAnotherHasSeen(t *testing.T) {
	kea := &statusKea{}
	server := httptest.NewServer(kea)
	defer server.Close()
	c := newTestControl(t, control.ControlConfig{URL: server.URL})
	check := func(m *control.Monitor, state string) string {
		kea.heartbeat.Store(fmt.Sprintf(`{"state":%q}`, state))
		news, err := m.Check(t.Context())
		errtest.Must(t, err)
		return news
	}
	file, list := control.NewMonitor(c), control.NewMonitor(c)
	check(file, "hot-standby")
	check(list, "syncing")
	if check(file, "hot-standby") == "" {
		t.Error("no resync follows the list of a Kea that was syncing")
	}
}

func TestSpansTellOnlyWhatIsSure(t *testing.T) {
	at := time.Unix(1000, 0)
	// A process of 10.0 to 10.99 s: seen within 0.3 s, and again 5 s later.
	first, later := control.TimeRangeOf(at, at.Add(300*time.Millisecond), 10), control.TimeRangeOf(at.Add(5*time.Second), at.Add(5300*time.Millisecond), 16)
	if first.After(later) || later.After(first) {
		t.Errorf("%v and %v may be the same", first, later)
	}
	if young := control.TimeRangeOf(at.Add(5*time.Second), at.Add(5300*time.Millisecond), 3); !young.After(first) {
		t.Errorf("%v is later than %v", young, first)
	}
}

func TestCircle(t *testing.T) {
	for _, tc := range []struct {
		tail, round int // cursors before the circle, and in it; 0: there is none
	}{{0, 1}, {0, 2}, {1, 1}, {3, 7}, {100, 1}, {100, 33}, {1000, 0}} {
		c, last, steps := pages.NewCycleDetector(), control.FirstPage, 0
		for ; steps < 1000; steps++ {
			n := steps
			if tc.round > 0 && n >= tc.tail {
				n = tc.tail + (n-tc.tail)%tc.round
			}
			next := fmt.Sprint(n)
			if !c.Advance(last, next) {
				break
			}
			last = next
		}
		if noticed := steps < 1000; noticed != (tc.round > 0) || steps > 4*(tc.tail+tc.round)+4 {
			t.Errorf("%+v: %d steps", tc, steps)
		}
	}
}

func TestWalkInACircle(t *testing.T) {
	var asked atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !strings.Contains(string(body), "lease6-get-page") {
			io.WriteString(w, `{"result":2}`)
			return
		}
		n := asked.Add(1) % 3
		fmt.Fprintf(w, `{"result":0,"arguments":{"leases":[%s]}}`, strings.Replace(leaseText, "2001:db8:a100::", fmt.Sprintf("2001:db8:a10%d::", n), 1))
	}))
	defer server.Close()
	b := &book{}
	w, _ := follow(t, pages.PageReaderConfig{Kea: stateOf(newTestControl(t, control.ControlConfig{URL: server.URL})), Page: 1}, b)
	waittest.Until(t, "trouble tells of the circle", func() bool { return strings.Contains(w.Problems().Trouble(), "pages repeat") })
	if get(b, func() int { return b.ends }) != 0 {
		t.Error("the statement ended")
	}
}
