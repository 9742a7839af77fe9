package control_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestVigil(t *testing.T) {
	kea := &keatest.StatusKea{Began: time.Now()}
	server := httptest.NewServer(kea)
	defer server.Close()
	v := control.NewMonitor(keatest.NewControl(t, control.ControlConfig{URL: server.URL}))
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
		kea.Status.Store(step.status)
		kea.Heartbeat.Store(step.heartbeat)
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
	kea := &keatest.StatusKea{}
	server := httptest.NewServer(kea)
	defer server.Close()
	v := control.NewMonitor(keatest.NewControl(t, control.ControlConfig{URL: server.URL}))
	for i, step := range []struct {
		state  string
		behind bool
		news   string
	}{
		{"waiting", true, ""}, {"syncing", true, ""}, {"ready", false, synced}, {"hot-standby", false, synced},
		{"waiting", true, ""}, {"partner-down", false, synced}, {"partner-down", false, ""},
		{"syncing", true, ""}, {"load-balancing", false, synced}, {"terminated", false, ""},
	} {
		kea.Status.Store("-")
		kea.Heartbeat.Store(fmt.Sprintf(`{"state":%q}`, step.state))
		news, err := v.Check(t.Context())
		if err != nil || v.Last.Behind() != step.behind || news != step.news {
			t.Errorf("step %d, %s: behind %v, news %q, error %v", i, step.state, v.Last.Behind(), news, err)
		}
	}
}

func TestMonitorLearnsOfAStateThatAnotherHasSeen(t *testing.T) {
	kea := &keatest.StatusKea{}
	server := httptest.NewServer(kea)
	defer server.Close()
	c := keatest.NewControl(t, control.ControlConfig{URL: server.URL})
	check := func(m *control.Monitor, state string) string {
		kea.Heartbeat.Store(fmt.Sprintf(`{"state":%q}`, state))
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

func TestPairState(t *testing.T) {
	for want, states := range map[string][]string{"": nil, "hot-standby": {"hot-standby"}, "partner-down": {"hot-standby", "partner-down"}} {
		h := control.Health{}
		for _, s := range states {
			h.Pairs = append(h.Pairs, control.HARelationship{State: s})
		}
		if got := h.PairState(); got != want {
			t.Errorf("%v: %q", states, got)
		}
	}
}

// TestClockSetBackBeforeTheStart: Kea's ages are negative. That is one change, and a later start or reload is still seen.
func TestClockSetBackBeforeTheStart(t *testing.T) {
	kea := &keatest.StatusKea{}
	server := httptest.NewServer(kea)
	defer server.Close()
	v := control.NewMonitor(keatest.NewControl(t, control.ControlConfig{URL: server.URL}))
	const unclear = "Kea was restarted, or its clock was set"
	began := time.Now()
	for i, step := range []struct {
		up, reload int64
		news       string
	}{{100, 100, ""}, {-3500, -3500, unclear}, {-3500, -3500, ""}, {-3500, 0, "Kea reloaded its configuration"}, {0, 0, unclear}} {
		passed := keatest.Uptime(began)
		kea.Status.Store(fmt.Sprintf(`{"pid":1,"uptime":%d,"reload":%d}`, step.up+passed, step.reload+passed))
		if news, err := v.Check(t.Context()); err != nil || news != step.news {
			t.Errorf("step %d: news %q, want %q; error %v", i, news, step.news, err)
		}
	}
}

func TestNewAgentLearnsWhenContactWasLost(t *testing.T) {
	for name, tc := range map[string]struct {
		age   int
		state string
		ago   time.Duration // negative: unknown
	}{
		"a heartbeat after the last answer": {100, "unavailable", 90 * time.Second},
		"not after the status":              {3, "unavailable", 0},
		"no answer since the start":         {500, "unavailable", -1},
		"no heartbeat yet":                  {0, "", -1},
	} {
		kea := &keatest.StatusKea{}
		kea.Status.Store(fmt.Sprintf(`{"pid":1,"uptime":500,"reload":500,"high-availability":[{"ha-servers":{"local":{"state":"partner-down"},`+
			`"remote":{"age":%d,"last-state":%q}}}]}`, tc.age, tc.state))
		server := httptest.NewServer(kea)
		h, err := keatest.NewControl(t, control.ControlConfig{URL: server.URL}).Health(t.Context())
		server.Close()
		errtest.Must(t, err)
		ago := h.Asked.Sub(h.ContactLost)
		if h.ContactLost.IsZero() != (tc.ago < 0) || tc.ago >= 0 && (tc.ago-ago).Abs() > time.Since(h.Asked) {
			t.Errorf("%s: contact was lost %v before the status", name, ago)
		}
	}
}
