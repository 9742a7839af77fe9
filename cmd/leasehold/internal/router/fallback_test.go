package router

import (
	"errors"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// siteWith returns a site whose customers have leases of a minute.
func siteWith(customers ...int) *site {
	s := &site{routes: map[netip.Prefix]table.Route{}, ends: map[int]time.Time{}}
	for _, n := range customers {
		s.ends[n] = time.Now().Add(time.Minute)
	}
	return s
}

func loneNodeWith(customers ...int) *site {
	s := siteWith(customers...)
	s.alone, s.away = true, true
	return s
}

func TestRoutesOutliveTheServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, s := filepath.Join(t.TempDir(), "state"), siteWith(1, 2)
		s.run(t, file, func(after func(time.Duration, int)) {
			s.with(func() { s.gone = true })
			after(10*time.Minute, 2)
		})
		if n := strings.Count(s.log.String(), "leases have run out while"); n != 1 || s.removed > 0 {
			t.Errorf("%d warnings, and %d routes removed", n, s.removed)
		}
		clear(s.routes) // the router restarts
		s.run(t, file, func(after func(time.Duration, int)) {
			after(5*time.Minute, 2)
			s.with(func() { s.gone, s.ends[1] = false, time.Now().Add(time.Minute) })
			after(2*time.Second, 1)
			s.with(func() { s.gone = true })
			after(20*time.Minute, 1)
			after(70*time.Second, 0)
		}, "grace=20m")
	})
}

func TestRoutesStayWhileNoAgentWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteWith(1, 2)
		s.run(t, "", func(after func(time.Duration, int)) {
			// The cluster has no leases and no agent, as after a restore from an early backup.
			s.with(func() { s.blind, s.away, s.ends = true, true, nil })
			after(25*time.Hour, 2)
			s.with(func() { s.ends = map[int]time.Time{3: time.Now()} })
			after(time.Minute, 3)
			s.with(func() { s.blind, s.ends[3] = false, time.Now().Add(time.Hour) })
			after(maxRoundBackoff+time.Second, 1)
		})
		if s.removed != 2 || !strings.Contains(s.log.String(), "Start the agent") {
			t.Errorf("%d routes were removed, or the finding is missing", s.removed)
		}
	})
}

func TestRoutesComeFromAllLoneNodes(t *testing.T) {
	for _, grace := range []string{"grace=24h", "grace=0"} {
		synctest.Test(t, func(t *testing.T) {
			s := loneNodeWith(1, 2)
			s.others = map[string]*site{"second:547": loneNodeWith(2, 3)}
			time.AfterFunc(2*time.Second, func() {
				if got, _ := s.Routes(); len(got) != 3 {
					t.Errorf("the routes wait for silent servers: %v", got)
				}
			})
			s.run(t, "", func(after func(time.Duration, int)) {
				after(10*time.Minute, 3)
				s.with(func() { s.alone, s.away, s.ends[1] = false, false, time.Now().Add(time.Hour) })
				after(time.Minute, 1)
			}, "servers=['2001:db8::dead', hangs, server, second]", grace)
			if s.removed != 2 || !strings.Contains(s.log.String(), "partial answers add routes") {
				t.Errorf("%s: %d routes were removed, or the warning is missing", grace, s.removed)
			}
		})
	}
}

func TestHangingServerDelaysNoServerThatIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := loneNodeWith(1)
		s.run(t, "", func(after func(time.Duration, int)) {
			after(2*time.Second, 1)
			s.with(func() { s.alone, s.away, s.ends[2] = false, false, time.Now().Add(time.Hour) })
			after(recheckInterval+time.Second, 2)
		}, "servers=[hangs, server]")
	})
}

func TestOnceWithPartialAnswer(t *testing.T) {
	for servers, want := range map[string]struct {
		routes int
		err    error
	}{"servers=[server]": {2, requestor.ErrPartialAnswer}, "servers=[server, ready]": {1, nil}} {
		synctest.Test(t, func(t *testing.T) {
			s := loneNodeWith(1, 2)
			s.others = map[string]*site{"ready:547": siteWith(3)}
			if err := runOnce(t.Context(), s.newService(t, "", servers)); !errors.Is(err, want.err) || len(s.routes) != want.routes || s.removed > 0 {
				t.Errorf("%s: %v, routes %v, %d removed", servers, err, s.routes, s.removed)
			}
		})
	}
}

func TestEndIsRememberedOverARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, s := filepath.Join(t.TempDir(), "state"), siteWith(1)
		s.others = map[string]*site{"lone:547": loneNodeWith(1, 2)}
		s.run(t, file, func(after func(time.Duration, int)) { after(2*time.Minute, 0) })
		s.run(t, file, func(after func(time.Duration, int)) { after(time.Minute, 1) }, "servers=[lone]")
	})
}
