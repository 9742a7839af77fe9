package service

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// scene is a Checker with a clock of its own, and a Kea that has only statistics.
type scene struct {
	*Checker
	t       *testing.T
	now     time.Time
	sockets []string

	mu       sync.Mutex
	counters map[string]int
	askedAll int
}

func newScene(t *testing.T, subnets int, shared bool) *scene {
	s := &scene{t: t, now: time.Unix(1e9, 0), counters: map[string]int{"pkt6-received": 0, "v6-allocation-fail": 0}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct{ Command string }
		_ = json.NewDecoder(r.Body).Decode(&request)
		s.mu.Lock()
		defer s.mu.Unlock()
		if request.Command == "statistic-get-all" {
			s.askedAll++
		}
		all := map[string]any{}
		for name, n := range s.counters {
			all[name] = [][]any{{n, "2026-01-01 00:00:00.000000"}}
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"result": 0, "arguments": all})
	}))
	t.Cleanup(server.Close)
	kea, err := control.NewControl(control.ControlConfig{URL: server.URL})
	errtest.Must(t, err)
	t.Cleanup(kea.Close)
	s.Checker = NewChecker(keastate.New(keastate.Config{Control: kea, Now: func() time.Time { return s.now }}))
	s.Leases.Begin(someLinks(subnets), true, shared, s.now)
	return s
}

func someLinks(n int) (links []binding.Link) {
	for id := 1; id <= n; id++ {
		links = append(links, binding.Link{Names: []string{fmt.Sprint(id)}, Prefixes: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("2001:db8:%x::/48", id))}})
	}
	return links
}

// count adds to a counter of Kea, and to that of a subnet.
func (s *scene) count(name string, subnet, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counters[name] += n
	s.counters[fmt.Sprintf("subnet[%d].%s", subnet, name)] += n
}

// expect checks Kea after some time, and compares the codes and links of the problems.
func (s *scene) expect(after time.Duration, want string) {
	s.t.Helper()
	s.now = s.now.Add(after)
	s.next()
	var got []string
	if result := s.Result(); result != nil {
		for _, p := range result.Problems {
			got = append(got, strings.TrimSpace(p.GetCode()+" "+p.GetLink()))
		}
	}
	if strings.Join(got, ", ") != want {
		s.t.Fatalf("got %q, want %q", got, want)
	}
}

func (s *scene) next() {
	s.failures.next = time.Time{} // it depends on the speed of this machine
	s.kea.Control.Last.Store(&control.Health{Process: true, Asked: s.now, SocketErrors: s.sockets})
	s.Check(s.t.Context())
}

func TestOnlyRepeatedFailuresAreAProblem(t *testing.T) {
	const fail = "v6-allocation-fail"
	s := newScene(t, 2, false)
	s.count(fail, 1, 500) // before the agent started
	s.expect(0, "")
	for range 3 {
		s.count(fail+"-no-pools", 1, 9)
		s.expect(time.Second, "")
	}
	if s.askedAll != 1 {
		t.Errorf("without new failures, Kea was asked %d times for all statistics", s.askedAll)
	}
	s.count(fail, 1, 1)
	s.expect(time.Second, "")
	s.count(fail, 1, -501) // statistic-reset
	s.count(fail, 2, 1)
	s.expect(time.Second, "")
	s.count(fail, 2, 1)
	s.expect(time.Minute, "pool-exhausted 2001:db8:2::/48")
	s.expect(failureWindow, "")
}

func TestLargeKeaIsNotAskedForAllStatistics(t *testing.T) {
	s := newScene(t, control.StatisticsMost+1, false)
	for _, want := range []string{"", "", "pool-exhausted"} {
		s.count("v6-allocation-fail", 1, 1)
		s.expect(time.Second, want)
	}
	if s.askedAll > 0 {
		t.Error("Kea was asked for all statistics")
	}
}

func TestSparePortIsNoProblem(t *testing.T) {
	for named, want := range map[bool]string{true: "no-socket", false: ""} {
		s := newScene(t, 1, false)
		s.kea.NoteSetup(input.Setup{NamesInterfaces: named})
		s.sockets = []string{"the interface eth1 is down"}
		s.expect(0, "")
		s.expect(time.Second, "no-socket")
		s.count("pkt6-received", 1, 1)
		s.expect(time.Second, want)
		s.sockets = nil
		s.expect(time.Second, "")
	}
}

func TestSubnetOfAnotherServerIsNotDeleted(t *testing.T) {
	s := newScene(t, 2, true)
	note := func(subnet string) {
		s.Leases.Note(&record.Row{Prefix: netip.MustParsePrefix("2001:db8:" + subnet + "::1/128"), Subnet: []byte(subnet), Valid: 3600, Expire: s.now.Unix() + 3600})
	}
	note("9")
	s.expect(0, "")
	s.Leases.Begin(someLinks(1), true, true, s.now)
	note("2")
	s.expect(time.Minute, "subnet-gone 2001:db8:2::/48")
	note("2") // a renewal
	s.expect(0, "")
}

func TestDeletedSubnetEndsWithItsLeases(t *testing.T) {
	s := newScene(t, 1, false)
	s.Leases.Note(&record.Row{Prefix: netip.MustParsePrefix("10.0.2.9/32"), Subnet: []byte("2"), Valid: 3600, Expire: s.now.Unix() + 3600})
	s.expect(0, "subnet-gone 10.0.2.0/24")
	s.expect(time.Hour, "")
}
