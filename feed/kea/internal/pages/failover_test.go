package pages_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/sender"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestStatementMemoryWithADatabase: a statement of a Kea with a database has no memory, so that a missing lease ends only if one is there that is as new. It
// has one of its own, and ends nothing, if it is the first of its session, if Kea has loaded its leases again, and if Kea counts more than it lists.
func TestStatementMemoryWithADatabase(t *testing.T) {
	t.Parallel()
	pid, counted, began := 1, 1, time.Now()
	fake := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var c keatest.RecordedCommand
		if json.NewDecoder(r.Body).Decode(&c) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		arguments := fmt.Sprintf(`{"leases":[{"ip-address":"2001:db8::1","type":"IA_NA","duid":"00:03:00:01:02:01","iaid":1,"cltt":%d,"valid-lft":7200,"preferred-lft":3600,`+
			`"state":0,"subnet-id":1}]}`, began.Unix())
		switch c.Command {
		case "status-get":
			arguments = fmt.Sprintf(`{"pid":%d,"uptime":%d,"reload":%d}`, pid, keatest.Uptime(began), keatest.Uptime(began))
		case "config-get":
			arguments = `{"Dhcp6":{"lease-database":{"type":"postgresql"},"subnet6":[{"id":1,"subnet":"2001:db8::/64"}]}}`
		case "statistic-get":
			arguments = fmt.Sprintf(`{"subnet[1].total-nas":[[256,"2026-01-01 00:00:00.%06d"]]}`, pid)
		case "statistic-get-all":
			arguments = fmt.Sprintf(`{"subnet[1].assigned-nas":[[%d,"2026-01-01 00:00:00.000000"]]}`, counted)
		}
		_, _ = io.WriteString(w, `[{"result":0,"arguments":`+arguments+`}]`)
	}))
	defer fake.Close()
	sink := leasetest.NewSink(time.Time{})
	for range 2 { // sessions
		pid, counted = 1, 1
		s, err := kea.NewServer(kea.ServerConfig{Control: keatest.NewControl(t, control.ControlConfig{URL: fake.URL})})
		errtest.Must(t, err)
		run := keatest.Sender(s).NewRun(t.Context(), sink)
		seen := map[uint64]bool{0: true}
		for i, step := range []struct {
			happens func()
			none    bool // whether the statement has no memory
		}{
			{func() {}, false},
			{func() {}, true},
			{func() {}, true},
			{func() { pid++ }, false},
			{func() {}, true},
			{func() { counted++ }, false},
			{func() {}, false},
			{func() { counted-- }, false},
			{func() {}, true},
		} {
			step.happens()
			errtest.Must(t, listOnce(t.Context(), run))
			memory := sink.Seen().Begun.Memory
			if (memory == 0) != step.none || memory != 0 && seen[memory] {
				t.Errorf("statement %d: memory %d, want none: %v", i+1, memory, step.none)
			}
			seen[memory] = true
		}
	}
}

// TestLeasesLostInAFailover: what was pushed, and is not listed or only as it was before, is neither ended nor repeated, which would prove that Kea has
// what was given before it. Kea's word that it has no such lease does not end one that came late.
func TestLeasesLostInAFailover(t *testing.T) {
	h := keatest.NewHand(t, false)
	sink := leasetest.NewSink(h.Now)
	h.Running = keatest.Sender(h.Server).NewRun(t.Context(), sink)
	h.Say(merge.Lister, &input.Begin{Memory: 1, SQL: true})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT-60), keatest.Numbered(2, keatest.SomeCLTT-60)}, Asked: h.Tick()})
	h.Say(merge.Lister, input.End{})
	h.Push(keatest.Numbered(1, keatest.SomeCLTT), keatest.Numbered(3, keatest.SomeCLTT))
	before := len(sink.Seen().Steps)
	h.Say(merge.Lister, &input.Begin{SQL: true})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT-60), keatest.Numbered(2, keatest.SomeCLTT-60)}, Asked: h.Tick()})
	h.Say(merge.Lister, input.End{})
	want := []string{"begin links=false", "upsert 2001:db8::2/128", "end"}
	if got := sink.Seen().Steps[before:]; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if n := len(h.Asker.Waiting()); n != 0 {
		t.Errorf("Kea is asked for %d leases", n)
	}
	h.Push(keatest.Numbered(4, keatest.SomeCLTT-20))
	if len(h.Asker.Waiting()) != 1 {
		t.Fatal("Kea is not asked for a lease that came late")
	}
	errtest.Must(t, h.Running.Handle(t.Context(), merge.Nobody, input.Answer{Question: h.Asker.Waiting()[0].Question, Asked: h.Tick()}))
	if ends := sink.Seen().Ends; len(ends) != 0 {
		t.Errorf("ends %v", ends)
	}
}

// TestFailoverWhileLeasesAreListed: what was listed before it proves nothing about what is missing after it. So the list begins again.
func TestFailoverWhileLeasesAreListed(t *testing.T) {
	t.Parallel()
	began := time.Now().Unix()
	lost := false // the newest lease, ::1, when Kea is asked for what follows it
	lease := func(n, ago int) string {
		return fmt.Sprintf(`{"ip-address":"2001:db8::%d","type":"IA_NA","duid":"00:03:00:01:02:0%d","iaid":1,"cltt":%d,"valid-lft":7200,"preferred-lft":3600,"state":0,"subnet-id":1}`,
			n, n, began-int64(ago))
	}
	fake := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var c struct {
			Command   string
			Arguments map[string]any
		}
		if json.NewDecoder(r.Body).Decode(&c) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		result, arguments := 0, `{}`
		switch from := fmt.Sprint(c.Arguments["from"]); c.Command {
		case "status-get":
			arguments = fmt.Sprintf(`{"pid":1,"uptime":%d,"reload":%d}`, time.Now().Unix()-began+9, time.Now().Unix()-began+9)
		case "config-get":
			arguments = `{"Dhcp6":{"lease-database":{"type":"postgresql"},"subnet6":[{"id":1,"subnet":"2001:db8::/64"}]}}`
		case "statistic-get-all":
			arguments = `{"subnet[1].assigned-nas":[[1,"2026-01-01 00:00:00.000000"]]}`
		case "lease6-get":
			if arguments = lease(1, 0); lost || c.Arguments["ip-address"] != "2001:db8::1" {
				arguments = lease(2, 60)
			}
			if lost && c.Arguments["ip-address"] == "2001:db8::1" {
				result, arguments = 3, `{}`
			}
		case "lease6-get-page":
			switch {
			case from == "2001:db8::2":
				result, arguments = 3, `{"leases":[],"count":0}`
			case from == "2001:db8::1" || lost:
				lost = true
				arguments = `{"leases":[` + lease(2, 60) + `],"count":1}`
			default:
				arguments = `{"leases":[` + lease(1, 0) + `],"count":1}`
			}
		}
		_, _ = fmt.Fprintf(w, `[{"result":%d,"text":"","arguments":%s}]`, result, arguments)
	}))
	defer fake.Close()
	s, err := kea.NewServer(kea.ServerConfig{Control: keatest.NewControl(t, control.ControlConfig{URL: fake.URL}), Page: 1})
	errtest.Must(t, err)
	var got []string
	err = keatest.Sender(s).NewLister().(*pages.PageReader).Resync(t.Context(), "a test", func(_ context.Context, c input.Message) error {
		switch {
		case keatest.Is[*input.Begin](c):
			got = append(got, "begin")
		case keatest.Is[input.End](c):
			got = append(got, "end")
		}
		for _, r := range keatest.RowsOf(c) {
			got = append(got, r.Prefix.String())
		}
		return nil
	})
	if want := []string{"begin", "2001:db8::1/128", "2001:db8::2/128", "begin", "2001:db8::2/128", "end"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("error %v, stated %q, want %q", err, got, want)
	}
}

// listOnce passes one list of Kea to a run whose inputs do not run.
func listOnce(ctx context.Context, run *sender.Run) error {
	return run.Lister.Reader.(*pages.PageReader).Resync(ctx, "a test", func(ctx context.Context, m input.Message) error { return run.Handle(ctx, merge.Lister, m) })
}
