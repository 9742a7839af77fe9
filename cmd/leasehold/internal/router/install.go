package router

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

const (
	inspectEvery     = 10 * time.Second       // how often the router is checked, and refused routes are tried again
	kernelErrorPause = 250 * time.Millisecond // the pause after an error of the kernel
	minKernelReadGap = 10 * time.Millisecond  // the shortest time between two reads of notifications, which come in bursts
	readyTimeout     = 20 * time.Second       // the longest wait before reporting readiness: a hanging server must not delay the boot
)

// keepInstalled keeps the kernel's routes equal to the routes that s.table computes, until ctx ends.
func (s *service) keepInstalled(ctx context.Context) error {
	inspect := time.NewTicker(inspectEvery)
	defer inspect.Stop()
	asked, late, kernelChanged := s.firstRoundDone, time.After(readyTimeout), s.kernelChanged
	var rested <-chan time.Time
	routes := false // whether readKernel must read all routes
	for {
		var err error
		firstRoutesDone := false
		select {
		case <-ctx.Done():
			return nil
		case <-s.tableChanged:
		case e := <-s.exchanges:
			// Read the kernel's interfaces first, because the client's session may have begun after the last read.
			if err, routes = s.readKernel(routes), false; err == nil {
				s.noteExchanges(e)
			}
		case <-s.alive:
		case <-asked:
			asked, firstRoutesDone = nil, true
		case <-late:
			firstRoutesDone = true
		case <-kernelChanged:
			began := time.Now()
			err, routes = s.readKernel(routes), false
			kernelChanged, rested = nil, time.After(max(time.Since(began), minKernelReadGap)) // a link that flaps gets at most half of the time
		case <-rested:
			kernelChanged = s.kernelChanged
		case <-inspect.C:
			if routes = routes || len(s.refused) > 0; routes {
				notify(s.kernelChanged)
			}
			err = cmp.Or(s.inspectNextHops(), s.check())
		}
		if err = cmp.Or(err, s.install()); err != nil {
			s.handleKernelError(err)
			kernelChanged, rested, routes = nil, time.After(kernelErrorPause), true
		}
		s.reportOverdue()
		if err := s.out.flush(); err != nil {
			return err
		}
		if firstRoutesDone {
			s.setReady()
		}
	}
}

// reportOverdue logs when the first lease becomes overdue, and again when no lease is overdue any more. A lease is overdue if the leasequery
// server extends it without news from the DHCP server.
func (s *service) reportOverdue() {
	var overdue bool
	s.withTable(func(t *table.Table) { overdue = t.Overdue() > 0 })
	switch {
	case overdue == s.overdue:
	case overdue:
		s.log.Warn("leases are overdue: the servers extend them without news from the DHCP server, so their routes stay; see leasehold sources on a node")
	default:
		s.log.Info("no lease is overdue any more")
	}
	s.overdue = overdue
}

// handleKernelError logs a kernel error, which may be temporary. It then requests a new read of the kernel's state, which shows which route
// changes were made.
func (s *service) handleKernelError(err error) {
	s.kernelErrorLog.Do(func() { s.log.Error("cannot use the kernel's routes; retrying", "error", err) })
	notify(s.kernelChanged)
}

// readKernel passes the kernel's changes to s.table. It also reads all routes again if the argument routes is true, or if the notifications do
// not say exactly what has changed.
func (s *service) readKernel(routes bool) error {
	u, err := s.kernel.Update()
	if err != nil {
		return fmt.Errorf("read the interfaces: %w", err)
	}
	s.withTable(func(t *table.Table) {
		if t.Update(u); t.HasNewLinks() {
			notify(s.newLinks)
		}
	})
	if !routes && !u.ReadRoutes {
		return nil
	}
	all, err := s.kernel.Routes()
	if err != nil {
		return fmt.Errorf("read the routes: %w", err)
	}
	s.withTable(func(t *table.Table) { t.SetRoutes(all) })
	return nil
}

// install applies the route changes that s.table has planned to the kernel, and reports them.
func (s *service) install() error {
	for {
		var changes []table.Change
		var problems []table.Problem
		s.withTable(func(t *table.Table) { changes, problems = t.Plan() })
		var failed map[int]error
		if !s.dryRun && len(changes) > 0 {
			var err error
			if failed, err = s.kernel.Apply(changes); err != nil {
				return fmt.Errorf("change routes: %w", err)
			}
		}
		s.reportChanges(changes, failed, problems)
		if len(failed) == 0 { // otherwise plan again: after a refusal, an old route may have to be removed
			return nil
		}
	}
}

// reportChanges reports the changes that were made and the new problems. It passes the failed changes back to the table.
func (s *service) reportChanges(changes []table.Change, failed map[int]error, problems []table.Problem) {
	names, made := map[int]string{}, map[string]int{}
	s.withTable(func(t *table.Table) {
		for i, c := range changes {
			names[c.Old.Index], names[c.New.Index] = t.InterfaceName(c.Old.Index), t.InterfaceName(c.New.Index)
			if err := failed[i]; err != nil {
				t.Refused(c, err)
			}
		}
		for _, p := range problems {
			names[p.Kept.Index] = t.InterfaceName(p.Kept.Index)
		}
		n := t.Counts()
		s.metrics.installed.Set(float64(n.Installed))
		s.metrics.unplaced.Set(float64(n.Unplaced))
		s.metrics.kept.Set(float64(n.Kept))
		if s.metrics.refused.Set(float64(n.Refused)); n.Refused == 0 {
			s.refused = map[netip.Prefix]bool{}
		}
	})
	for i, c := range changes {
		kind, r := eventChange, c.New
		if c.Old == (table.Route{}) {
			kind = eventAdd
		} else if c.New == (table.Route{}) {
			kind, r = eventRemove, c.Old
		}
		if err := failed[i]; err == nil {
			made[kind]++
			s.out.write(routeEvent(kind, r, names[r.Index]))
		} else if !s.refused[r.Prefix] {
			s.refused[r.Prefix] = true
			e := routeEvent(eventRefused, r, names[r.Index])
			e.Reason = err.Error()
			s.out.write(e)
		}
	}
	for kind, n := range made {
		s.metrics.changes.WithLabelValues(kind).Add(float64(n))
	}
	for _, p := range problems {
		e := Event{Event: eventUnplaced, Prefix: p.Prefix, Reason: p.Reason}
		if p.Kept != (table.Route{}) {
			e.Event, e.Via, e.Interface = eventKept, p.Kept.Via, names[p.Kept.Index]
		}
		s.out.write(e)
	}
}

// inspectNextHops reports routes whose next hop has stopped answering, or answers again. The routes stay (RFC 8987 S-2). The kernel notices a
// silent next hop only when it has packets to send there.
func (s *service) inspectNextHops() error {
	failed, err := s.kernel.FailedNeighbours()
	if err != nil {
		return fmt.Errorf("read the neighbours: %w", err)
	}
	var events []Event
	s.withTable(func(t *table.Table) {
		now := map[table.Route]bool{}
		for _, r := range t.Through(failed) {
			if now[r] = true; !s.silent[r] {
				events = append(events, routeEvent(eventSilent, r, t.InterfaceName(r.Index)))
			}
		}
		for r := range s.silent {
			if !now[r] && t.Installed(r) {
				events = append(events, routeEvent(eventAnswers, r, t.InterfaceName(r.Index)))
			}
		}
		s.silent = now
	})
	s.metrics.silent.Set(float64(len(s.silent)))
	for _, e := range events {
		s.out.write(e)
	}
	return nil
}
