package pages_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestHalfFailedReloadEndsNothing: Kea has opened another lease file when its reload fails. Whatever that file lacks stays, and a lease
// that an operator deletes goes, before and afterwards.
func TestHalfFailedReloadEndsNothing(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		subnets int
		other   []int // the leases in the other file; Kea had 1 to 5
		busy    bool  // Kea has forgotten the last values of its statistic that the agent saw
		reset   bool  // somebody has set its statistics to 0
		away    bool  // the agent starts again after the reload
	}{
		"many subnets":                  {subnets: control.StatisticsMost + 1, other: []int{1}},
		"one lease missing":             {subnets: 2, other: []int{1, 2, 3, 4}},
		"one missing of a busy Kea":     {subnets: 2, other: []int{1, 2, 3, 4}, busy: true},
		"statistics reset":              {subnets: 2, other: []int{1, 2, 3, 4}, reset: true},
		"as many other leases":          {subnets: 2, other: []int{1, 2, 3, 7, 8}},
		"more leases of a busy Kea":     {subnets: 2, other: []int{1, 2, 3, 4, 7, 8}, busy: true},
		"one missing, the agent is new": {subnets: 2, other: []int{1, 2, 3, 4}, away: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var subnets []any
			for i := 1; i <= tc.subnets; i++ {
				subnets = append(subnets, map[string]any{"id": i, "subnet": fmt.Sprintf("2001:db8:%x::/64", i)})
			}
			k, now := keatest.NewKea(t, map[string]any{"subnet6": subnets}), time.Now()
			keatest.PutFile(t, filepath.Join(k.Dir, "leases.csv"), keatest.LeaseLines(now, 1, 2, 3, 4, 5, 6))
			keatest.PutFile(t, filepath.Join(k.Dir, "other.csv"), keatest.LeaseLines(now, tc.other...))
			k.Start()
			sink := leasetest.NewSink(time.Time{})
			compare := comparer(t, k.Asks(), sink)
			compare()
			k.Must("lease6-del", map[string]any{"ip-address": "2001:db8:1::6"}, nil)
			if got := compare(); got != "1 2 3 4 5" {
				t.Fatalf("leases %s after lease6-del", got)
			}
			for i := 0; tc.busy && i < 11; i++ {
				k.Add(keatest.MadeLease(100))
				k.Must("lease6-del", map[string]any{"ip-address": keatest.MadeLease(100)["ip-address"]}, nil)
			}
			if tc.reset {
				k.Must("statistic-reset-all", nil, nil)
			}
			k.Configure(map[string]any{"subnet6": subnets,
				"lease-database": map[string]any{"type": "memfile", "name": filepath.Join(k.Dir, "other.csv"), "lfc-interval": 0},
				"hosts-database": map[string]any{"type": "postgresql", "name": "hosts", "user": "kea", "host": k.Dir}})
			if err := k.Command("config-reload", nil, nil); err == nil || len(k.All()) != len(tc.other) {
				t.Fatalf("Kea has not opened the other file: %v", err)
			}
			if tc.away {
				compare = comparer(t, k.Asks(), sink)
			}
			want := strings.Trim(fmt.Sprint(slices.Compact(slices.Sorted(slices.Values(append(tc.other, 1, 2, 3, 4, 5))))), "[]")
			for range 2 {
				if got := compare(); got != want {
					t.Fatalf("leases %s after the reload, want %s", got, want)
				}
			}
			k.Must("lease6-del", map[string]any{"ip-address": "2001:db8:1::1"}, nil)
			if got := compare(); got != want[len("1 "):] {
				t.Errorf("leases %s after lease6-del of 1", got)
			}
		})
	}
}

// comparer starts an agent that asks Kea. It returns a function that makes one full statement, and returns the numbers of the sink's leases.
func comparer(t *testing.T, fake *control.Control, sink *leasetest.Sink) func() string {
	t.Helper()
	s, err := kea.NewServer(kea.ServerConfig{Control: fake})
	errtest.Must(t, err)
	run := keatest.Sender(s).NewRun(t.Context(), sink)
	run.Lister.Reader.(*pages.PageReader).Config.Lag = time.Millisecond
	return func() string {
		t.Helper()
		errtest.Must(t, listOnce(t.Context(), run))
		var numbers []string
		for key := range sink.Seen().Leases {
			numbers = append(numbers, strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(key), "2001:db8:1::"), "/128"))
		}
		slices.Sort(numbers)
		return strings.Join(numbers, " ")
	}
}

// countingKea answers as a Kea with one subnet does, with leases and a statistic that a test sets: what Kea 3.0 and SQL databases do to them.
type countingKea struct {
	database string
	paired   bool
	busy     bool
	began    time.Time

	mu      sync.Mutex
	leases  []int
	samples []int // of assigned-nas, the oldest first
	granted int   // in other subnets: if it is busy, five more during each list
}

func (k *countingKea) set(leases []int, samples ...int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.leases, k.samples = leases, append(k.samples, samples...)
}

func (k *countingKea) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var c keatest.RecordedCommand
	if json.NewDecoder(r.Body).Decode(&c) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var leases, samples []string
	for _, n := range k.leases {
		leases = append(leases, fmt.Sprintf(`{"ip-address":"2001:db8:1::%d","type":"IA_NA","duid":"00:03:00:01:02:0%d","iaid":1,"cltt":%d,"valid-lft":7200,`+
			`"preferred-lft":3600,"state":0,"subnet-id":1}`, n, n, k.began.Unix()-10+int64(n)))
	}
	for i := len(k.samples) - 1; i >= max(0, len(k.samples)-20); i-- {
		samples = append(samples, fmt.Sprintf(`[%d,"2026-01-01 00:00:00.%06d"]`, k.samples[i], i))
	}
	arguments, pair := `{"subnet[1].total-nas":[[256,"2026-01-01 00:00:00.000000"]],`+fmt.Sprintf(`"cumulative-assigned-nas":[[%d,"2026-01-01 00:00:00.000000"]],`, k.granted)+`"subnet[1].assigned-nas":[`+strings.Join(samples, ",")+`]}`, ""
	if k.paired {
		pair = `{"ha-servers":{"local":{"state":"hot-standby"}}}`
	}
	switch c.Command {
	case "status-get":
		arguments = fmt.Sprintf(`{"pid":1,"uptime":%d,"reload":%[1]d,"high-availability":[%s]}`, keatest.Uptime(k.began), pair)
	case "config-get":
		arguments = `{"Dhcp6":{"lease-database":{"type":"` + k.database + `"},"subnet6":[{"id":1,"subnet":"2001:db8:1::/64"}]}}`
	case "lease6-get":
		arguments = leases[len(leases)-1]
	case "lease6-get-page":
		if k.busy {
			k.granted += 5
		}
		arguments = `{"leases":[` + strings.Join(leases, ",") + `]}`
	}
	_, _ = io.WriteString(w, `[{"result":0,"arguments":`+arguments+`}]`)
}

// TestWhatKeasCountProves: Kea has the leases 2 to 5, of which 5 is the newest. Then its list and its statistic change.
func TestWhatKeasCountProves(t *testing.T) {
	t.Parallel()
	var drift []int // as Kea 3.0 counts the returns of clients that have released their leases at its partner
	for n := 5; n < 30; n++ {
		drift = append(drift, n)
	}
	for name, tc := range map[string]struct {
		database string
		paired   bool
		leases   []int
		samples  []int
		want     string
	}{
		"a standby counts too many, and deletes":            {"memfile", true, []int{2, 4, 5}, []int{5, 6, 7, 8, 9, 10, 9}, "2 4 5"},
		"a standby counts far too many, and deletes":        {"memfile", true, []int{2, 4, 5}, append(slices.Clone(drift), 28), "2 4 5"},
		"a standby with a database counts too many":         {"mysql", true, []int{2, 4, 5}, []int{5, 4}, "2 4 5"},
		"a standby lacks a lease that it did not remove":    {"memfile", true, []int{2, 4, 5}, []int{5}, "2 3 4 5"},
		"a busy standby lacks most leases":                  {"memfile", true, []int{5}, drift, "2 3 4 5"},
		"the newest client releases":                        {"mysql", false, []int{2, 3, 4}, []int{3}, "2 3 4"},
		"the newest client releases, and a new one comes":   {"postgresql", false, []int{2, 3, 4, 6}, []int{3, 4}, "2 3 4 6"},
		"a failover loses the newest lease":                 {"mysql", false, []int{2, 3, 4}, nil, "2 3 4 5"},
		"a failover loses a lease, and brings another back": {"mysql", false, []int{1, 2, 3, 4}, []int{5, 4}, "1 2 3 4 5"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := &countingKea{database: tc.database, paired: tc.paired, began: time.Now(), leases: []int{2, 3, 4, 5}, samples: []int{4}}
			server := httptest.NewServer(k)
			defer server.Close()
			compare := comparer(t, keatest.NewControl(t, control.ControlConfig{URL: server.URL}), leasetest.NewSink(time.Time{}))
			compare()
			if tc.paired {
				compare() // the sink ends only what was sent with the same memory, and with a database the first statement has its own
			}
			k.set(tc.leases, tc.samples...)
			if got := compare(); got != tc.want {
				t.Errorf("leases %s, want %s", got, tc.want)
			}
		})
	}
}

// TestGrantsElsewhereHideNoLoss: a list may overlook what is granted behind its cursor, but not in a subnet whose statistic stood still.
func TestGrantsElsewhereHideNoLoss(t *testing.T) {
	t.Parallel()
	k := &countingKea{database: "memfile", busy: true, began: time.Now(), leases: []int{2, 3, 4, 5}, samples: []int{4}}
	server := httptest.NewServer(k)
	defer server.Close()
	compare := comparer(t, keatest.NewControl(t, control.ControlConfig{URL: server.URL}), leasetest.NewSink(time.Time{}))
	compare()
	k.set([]int{2, 4, 5}, slices.Repeat([]int{5, 4}, control.Samples)...)
	if got := compare(); got != "2 3 4 5" {
		t.Errorf("leases %s, want the lost one too", got)
	}
}

// TestRemovedBehindTheCursor: Kea removes a lease after it has listed it, and before its statistic is read. That counts for the next list,
// however many lists in a row it happens. With a database the newest lease then waits for a list that fits the statistic.
func TestRemovedBehindTheCursor(t *testing.T) {
	t.Parallel()
	for _, database := range []string{"memfile", "mysql"} {
		k := &countingKea{database: database, began: time.Now(), leases: []int{1, 2, 3, 4, 5}, samples: []int{5}}
		server := httptest.NewServer(k)
		defer server.Close()
		compare := comparer(t, keatest.NewControl(t, control.ControlConfig{URL: server.URL}), leasetest.NewSink(time.Time{}))
		compare()
		k.set([]int{1, 2, 3, 4}, 4, 3)
		compare()
		k.set([]int{1, 2, 3}, 2)
		compare()
		k.set([]int{1, 2})
		if got := compare(); got != "1 2" {
			t.Errorf("%s: leases %s, want 1 2", database, got)
		}
	}
}
