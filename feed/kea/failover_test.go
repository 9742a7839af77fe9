package kea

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

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestStatementMemoryWithADatabase: a statement of a Kea with a database has no memory, so that a missing lease ends only if one is there that is as new. It
// has one of its own, and ends nothing, if it is the first of its session, if Kea has loaded its leases again, and if Kea counts more than it lists.
func TestStatementMemoryWithADatabase(t *testing.T) {
	t.Parallel()
	pid, counted, began := 1, 1, time.Now()
	kea := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var c recordedCommand
		if json.NewDecoder(r.Body).Decode(&c) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		arguments := fmt.Sprintf(`{"leases":[{"ip-address":"2001:db8::1","type":"IA_NA","duid":"00:03:00:01:02:01","iaid":1,"cltt":%d,"valid-lft":7200,"preferred-lft":3600,`+
			`"state":0,"subnet-id":1}]}`, began.Unix())
		switch c.Command {
		case "status-get":
			arguments = fmt.Sprintf(`{"pid":%d,"uptime":%d,"reload":%d}`, pid, uptime(began), uptime(began))
		case "config-get":
			arguments = `{"Dhcp6":{"lease-database":{"type":"postgresql"},"subnet6":[{"id":1,"subnet":"2001:db8::/64"}]}}`
		case "statistic-get":
			arguments = fmt.Sprintf(`{"subnet[1].total-nas":[[256,"2026-01-01 00:00:00.%06d"]]}`, pid)
		case "statistic-get-all":
			arguments = fmt.Sprintf(`{"subnet[1].assigned-nas":[[%d,"2026-01-01 00:00:00.000000"]]}`, counted)
		}
		_, _ = io.WriteString(w, `[{"result":0,"arguments":`+arguments+`}]`)
	}))
	defer kea.Close()
	sink := leasetest.NewSink(time.Time{})
	for range 2 { // sessions
		pid, counted = 1, 1
		s, err := NewServer(ServerConfig{Control: newTestControl(t, control.ControlConfig{URL: kea.URL})})
		errtest.Must(t, err)
		run := s.sender.NewRun(t.Context(), sink)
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
	h := newHand(t, false)
	sink := leasetest.NewSink(h.now)
	h.run = h.sender.NewRun(t.Context(), sink)
	h.say(merge.Lister, &input.Begin{Memory: 1, SQL: true})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT-60), numbered(2, someCLTT-60)}, Asked: h.tick()})
	h.say(merge.Lister, input.End{})
	h.push(numbered(1, someCLTT), numbered(3, someCLTT))
	before := len(sink.Seen().Steps)
	h.say(merge.Lister, &input.Begin{SQL: true})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT-60), numbered(2, someCLTT-60)}, Asked: h.tick()})
	h.say(merge.Lister, input.End{})
	want := []string{"begin links=false", "upsert 2001:db8::2/128", "end"}
	if got := sink.Seen().Steps[before:]; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if n := len(h.asker.Waiting()); n != 0 {
		t.Errorf("Kea is asked for %d leases", n)
	}
	h.push(numbered(4, someCLTT-20))
	if len(h.asker.Waiting()) != 1 {
		t.Fatal("Kea is not asked for a lease that came late")
	}
	errtest.Must(t, h.run.Handle(t.Context(), merge.Nobody, input.Answer{Question: h.asker.Waiting()[0].Question, Asked: h.tick()}))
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
	kea := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
	defer kea.Close()
	s, err := NewServer(ServerConfig{Control: newTestControl(t, control.ControlConfig{URL: kea.URL}), Page: 1})
	errtest.Must(t, err)
	var got []string
	err = s.newPageReader().(*pages.PageReader).Resync(t.Context(), "a test", func(_ context.Context, c input.Message) error {
		switch {
		case is[*input.Begin](c):
			got = append(got, "begin")
		case is[input.End](c):
			got = append(got, "end")
		}
		for _, r := range rowsOf(c) {
			got = append(got, r.Prefix.String())
		}
		return nil
	})
	if want := []string{"begin", "2001:db8::1/128", "2001:db8::2/128", "begin", "2001:db8::2/128", "end"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("error %v, stated %q, want %q", err, got, want)
	}
}
