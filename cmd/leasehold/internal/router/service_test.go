package router

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	lq "github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
)

// site is a kernel, and a server without active leasequery, for tests in which hours pass. Real sockets would stop the clock of synctest.
type site struct {
	mu      sync.Mutex
	routes  map[netip.Prefix]table.Route
	removed int
	ends    map[int]time.Time // of the server's leases, by customer
	gone    bool              // the server
	away    bool              // the agent: leases that have run out are overdue
	noSpans bool              // a query for a span of time gets no answer
	alone   bool              // the server gives partial answers
	blind   bool              // the server's answers say that no agent watches the DHCP server
	others  map[string]*site  // further servers, by address
	log     logtest.Buffer
	queries int
	busy    int // so many lists of the interfaces fail
	wasted  int // connections to a server that is silent
}

func (s *site) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *site) Update() (_ table.Update, err error) {
	s.with(func() {
		if s.busy--; s.busy >= 0 {
			err = errors.New("interrupted")
		}
	})
	cust1 := table.Interface{Index: 2, Name: "cust1", Up: true, Addresses: []netip.Prefix{netip.MustParsePrefix("2001:db8:1::1/64")}}
	return table.Update{Interfaces: []table.Interface{cust1}}, err
}

func (s *site) Routes() (all []table.Route, _ error) {
	s.with(func() { all = slices.Collect(maps.Values(s.routes)) })
	return all, nil
}

func (s *site) Apply(changes []table.Change) (map[int]error, error) {
	s.with(func() {
		for _, c := range changes {
			if c.New.Prefix.IsValid() {
				s.routes[c.New.Prefix] = c.New
			} else {
				delete(s.routes, c.Old.Prefix)
				s.removed++
			}
		}
	})
	return nil, nil
}

func (s *site) Watch(ctx context.Context, _ func()) error {
	<-ctx.Done()
	return nil
}

func (s *site) FailedNeighbours() (map[table.NextHop]bool, error) { return nil, nil }

func (s *site) Lookup(netip.Addr, int) (table.Path, error) {
	return table.Path{Ours: true}, nil
}

func (s *site) dial(ctx context.Context, server string) (conn net.Conn, err error) {
	if other := s.others[server]; other != nil {
		return other.dial(ctx, server)
	}
	if server == "hangs:547" {
		conn, _ = net.Pipe()
		return conn, nil
	}
	if server == "[2001:db8::dead]:547" {
		s.with(func() { s.wasted++ })
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
	}
	s.with(func() {
		if s.gone {
			err = &net.OpError{Op: "dial", Err: errors.New("no route to host")}
			return
		}
		var own net.Conn
		conn, own = net.Pipe()
		go s.answer(own)
	})
	return conn, err
}

// answer answers one bulk query, and closes the connection of a subscription.
func (s *site) answer(c net.Conn) {
	defer c.Close()
	query, err := dhcpv6.NewReader(c, nil).Next()
	if err != nil || dhcpv6.MessageType(query[0]) != dhcpv6.MessageLeasequery {
		return
	}
	var out []byte
	add := func(t dhcpv6.MessageType, options ...[]byte) {
		m := lq.Cat([]byte{byte(t)}, query[1:4], lq.Cat(options...))
		out = lq.Cat(out, lq.U16(len(m)), m)
	}
	id, _ := dhcpv6.Options(query[4:]).First(dhcpv6.OptionClientID)
	kind, head := dhcpv6.MessageLeasequeryReply, lq.Cat(lq.Opt(1, id), lq.Opt(2, []byte("server")))
	_, isSpan := dhcpv6.Options(query[4:]).First(dhcpv6.OptionLQStartTime)
	var status []byte
	s.with(func() {
		if isSpan && s.noSpans {
			c.Close()
		}
		if s.queries++; s.alone {
			status = lq.Opt(13, lq.U16(int(dhcpv6.StatusQueryTerminated)), []byte(wording.PartialAnswer))
		}
		if s.blind && !isSpan {
			code := map[bool]dhcpv6.Status{true: dhcpv6.StatusQueryTerminated}[len(s.ends) == 0]
			status = lq.Opt(13, lq.U16(int(code)), []byte(wording.Unwatched))
			head = lq.Cat(head, status)
		}
		for n, end := range s.ends {
			left, age := uint32(max(time.Until(end), 0)/time.Second), uint32(max(time.Since(end)+time.Minute, 0)/time.Second)
			if left == 0 && s.away {
				left = 60
			}
			if left > 0 {
				relay := lq.Opt(47, lq.Addr("2001:db8:ff::2"), lq.RelayForw(0, "2001:db8:1::1", fmt.Sprintf("fe80::%d", n)))
				add(kind, head, lq.ClientData(fmt.Sprint("customer", n), age, lq.IAPrefix(fmt.Sprintf("2001:db8:%d000::/56", n), left, left), relay))
				kind, head = dhcpv6.MessageLeasequeryData, nil
			}
		}
	})
	if head == nil {
		kind = dhcpv6.MessageLeasequeryDone
	}
	add(kind, head, status)
	_, _ = c.Write(out) // the requestor may have left
}

func (s *site) newService(t *testing.T, stateFile string, sets ...string) *service {
	t.Helper()
	cfg, _, err := config.ParseRoutes("file", []byte("servers: [server]"), sets)
	errtest.Must(t, err)
	cfg.StateFile = stateFile
	log := slog.New(slog.NewTextHandler(io.MultiWriter(t.Output(), &s.log), nil))
	service, err := newService(cfg, s, log, newOutput(log))
	errtest.Must(t, err)
	service.client.Dial, service.proc = s.dial, fstest.MapFS{}
	service.names.Resolve = func(context.Context, string) ([]netip.Addr, error) { // the system's resolver cannot run in a bubble
		return []netip.Addr{netip.MustParseAddr("2001:db8:ff::1")}, nil
	}
	return service
}

// run runs the service while during does. after lets time pass, and then wants so many routes in the kernel.
func (s *site) run(t *testing.T, stateFile string, during func(after func(d time.Duration, routes int)), sets ...string) {
	t.Helper()
	service := s.newService(t, stateFile, sets...)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- service.Run(ctx) }()
	<-service.Ready()
	during(func(d time.Duration, routes int) {
		t.Helper()
		pause(ctx, d)
		synctest.Wait()
		if got, _ := s.Routes(); len(got) != routes {
			t.Errorf("%v later: %v, want %d routes", d, got, routes)
		}
	})
	cancel()
	errtest.Must(t, <-ended)
}

func TestServersGoneWithoutGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, now := filepath.Join(t.TempDir(), "state"), time.Now()
		s := &site{routes: map[netip.Prefix]table.Route{}, ends: map[int]time.Time{1: now.Add(20 * time.Minute), 2: now.Add(50 * time.Minute), 3: now.Add(2 * time.Hour)}}
		s.run(t, file, func(after func(time.Duration, int)) {
			after(0, 3)
			s.with(func() { s.gone = true })
			after(20*time.Minute-time.Second, 3)
			after(10*time.Second, 2)
		}, "grace=0")
		clear(s.routes) // the router restarts
		s.run(t, file, func(after func(time.Duration, int)) {
			after(0, 2)
			after(29*time.Minute, 2)
			after(11*time.Minute, 1)
			s.with(func() { s.gone, s.ends[1] = false, time.Now().Add(time.Hour) })
			after(2*time.Second, 2)
		}, "grace=0")
	})
}

// Without a subscription, a lease that is shorter than the poll interval keeps its route as long as it is renewed.
func TestUnseenRenewalsKeepTheRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{routes: map[netip.Prefix]table.Route{}, ends: map[int]time.Time{1: time.Now().Add(time.Minute)}}
		s.run(t, "", func(after func(time.Duration, int)) {
			for range 120 {
				after(30*time.Second, 1)
				s.with(func() { s.ends[1] = time.Now().Add(time.Minute) })
			}
			after(70*time.Second, 0)
			s.with(func() { s.ends[2] = time.Now().Add(time.Hour) })
			after(5*time.Minute+time.Second, 1)
		})
		if s.removed != 1 || s.queries > 130 {
			t.Errorf("%d routes were removed, and %d queries sent", s.removed, s.queries)
		}
		if strings.Contains(s.log.String(), "overdue") {
			t.Error("a lease that is renewed is reported as overdue")
		}
	})
}

// Leases of a minute are overdue for an hour. Their routes stay without a gap, one query a minute serves all, and the log says why once.
func TestOverdueLeasesKeepTheirRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, s := filepath.Join(t.TempDir(), "state"), &site{routes: map[netip.Prefix]table.Route{}, ends: map[int]time.Time{}, away: true}
		for n := 1; n <= 9; n++ {
			s.ends[n] = time.Now().Add(time.Duration(n) * 6 * time.Second)
		}
		require := func(removed, overdue, warnings, allClear int) {
			t.Helper()
			log := s.log.String()
			got := []int{0, len(savedOverdue(file, time.Now())), strings.Count(log, "leases are overdue"), strings.Count(log, "no lease is overdue")}
			s.with(func() { got[0] = s.removed })
			if want := []int{removed, overdue, warnings, allClear}; !slices.Equal(got, want) {
				t.Errorf("removed routes, overdue leases, warnings and all-clears: %v, want %v", got, want)
			}
		}
		s.run(t, file, func(after func(time.Duration, int)) { after(time.Hour, 9) })
		if require(0, 9, 1, 0); s.queries > 75 {
			t.Errorf("%d queries were sent", s.queries)
		}
		clear(s.routes) // the router restarts
		s.run(t, file, func(after func(time.Duration, int)) {
			after(0, 9)
			require(0, 9, 2, 0)
			s.with(func() { s.away, s.ends[1] = false, time.Now().Add(2*time.Minute) })
			after(65*time.Second, 1)
			require(8, 0, 2, 1)
		})
	})
}

func TestFailedQueryForEndsIsRepeatedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end := time.Now().Add(time.Hour)
		s := &site{routes: map[netip.Prefix]table.Route{}, ends: map[int]time.Time{1: end}, noSpans: true}
		s.run(t, "", func(after func(time.Duration, int)) {
			s.with(func() { clear(s.ends) })
			after(5*time.Minute+5*time.Second, 1)
			s.with(func() { s.noSpans, s.ends[2], s.ends[3] = false, end, end })
			after(10*time.Second, 2)
		}, "poll_interval=5m")
	})
}

// The first server is silent, and the kernel busy. Neither keeps the routes away, and that server is not waited for again.
func TestSilentServerIsAskedLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{routes: map[netip.Prefix]table.Route{}, ends: map[int]time.Time{1: time.Now().Add(time.Hour)}, busy: 3}
		s.run(t, "", func(after func(time.Duration, int)) { after(30*time.Minute, 1) }, "servers=['2001:db8::dead', server]", "active=false")
		if s.wasted != 1 || s.queries < 5 {
			t.Errorf("%d of %d queries went to the silent server first", s.wasted, s.queries)
		}
	})
}

func TestExaminationCountsOnlyRoutesThatStayWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{routes: map[netip.Prefix]table.Route{}, ends: map[int]time.Time{1: time.Now().Add(time.Minute)}}
		newest := 1
		e, err := examineAndConfirm(t.Context(), func(suspects map[netip.Prefix]bool) (Examination, error) {
			delete(s.ends, newest+1) // a guest comes just before each examination; the first customer never gets a route
			s.ends[newest+2], newest = time.Now().Add(time.Minute), newest+1
			return s.newService(t, "").examine(t.Context(), suspects)
		})
		if err != nil || e.Differ != 1 || e.Routes != 2 {
			t.Errorf("%d of %d routes differ, want 1 of 2; %v", e.Differ, e.Routes, err)
		}
	})
}

func TestSecondExaminationDoesNotHideAnUnansweredLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := []Examination{{Unanswered: errors.New("refused"), wrong: map[netip.Prefix]bool{prefixOf(1): true}}, {}}
		e, err := examineAndConfirm(t.Context(), func(map[netip.Prefix]bool) (e Examination, _ error) {
			e, results = results[0], results[1:]
			return e, nil
		})
		if err != nil || e.Unanswered == nil {
			t.Errorf("%+v, %v", e, err)
		}
	})
}
