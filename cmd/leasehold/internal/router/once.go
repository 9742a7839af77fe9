package router

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/kernel"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// Report is what one round has found on a router.
type Report struct {
	Links, Routes  int            // how many links were queried, and how many routes the kernel should have
	Unknown        []netip.Prefix // links that the server does not know
	Unanswered     error          // nil: every link was answered
	Differ         int            // routes that were changed, or would be
	Unplaced, Kept int            // prefixes without a route, also those that the kernel has refused; routes that no lease confirms

	changed map[netip.Prefix]bool // the prefixes that Differ counts
}

// Examination is what Examine has found.
type Examination struct {
	Report
	Findings []*diagnose.Finding // those that the service has too
	Followed int                 // for how many routes the kernel has said where a packet would go
	Unclear  int                 // for how many it could not: the routing rules do not lead an ordinary packet to their table
	Unlisted error               // why it is not known whether unlisted interfaces have customers

	wrong map[netip.Prefix]bool // the prefixes whose routes differ, or are diverted
}

// Examine compares the servers' leases with the kernel's routes, and makes the service's checks. It changes nothing.
func Examine(ctx context.Context, cfg config.Routes) (Examination, error) {
	return examineAndConfirm(ctx, func(suspects map[netip.Prefix]bool) (e Examination, err error) {
		k, err := kernel.Open(kernel.Config{Table: cfg.TableID, VRF: cfg.VRF, ReadOnly: true})
		if err != nil {
			return e, err
		}
		defer func() { err = errors.Join(err, k.Close()) }()
		log := slog.New(slog.DiscardHandler)
		s, err := newService(cfg, k, log, newOutput(log))
		if err != nil {
			return e, err
		}
		return s.examine(ctx, suspects)
	})
}

// examineAndConfirm examines a second time if a route is wrong. The leases, the routes and the packets' ways are read one after the other, while
// customers come and go, so only what is wrong both times counts.
func examineAndConfirm(ctx context.Context, examine func(suspects map[netip.Prefix]bool) (Examination, error)) (Examination, error) {
	e, err := examine(nil)
	// Pause before the second examination, so that the running service has time to write the DHCP replies that it has seen to the state file.
	if err != nil || len(e.wrong) == 0 || !pause(ctx, time.Second+stateInterval(e.Routes)) {
		return e, err
	}
	second, err := examine(e.wrong)
	if e.Unanswered != nil && second.Unanswered == nil { // nothing confirms the routes of the links that were missing at first
		return e, err
	}
	return second, err
}

// examine makes one examination with a new service. Unless suspects is nil, only their routes can differ or be diverted.
func (s *service) examine(ctx context.Context, suspects map[netip.Prefix]bool) (e Examination, err error) {
	s.setDryRun()
	saved, _ := readState(s.cfg.StateFile, time.Now()) // the running service's leases; only its user and root may read the file
	if e.Report, err = s.syncOnce(ctx, saved, saved); err != nil {
		return e, err
	}
	if e.Unanswered == nil {
		e.Unlisted = s.askUnlisted(ctx, math.MaxInt)
	}
	// A dry run has not made its changes, so the kernel lacks these routes.
	routes := slices.DeleteFunc(s.table.Routes(), func(r table.Route) bool { return e.changed[r.Prefix] })
	if e.Followed, e.Unclear, err = s.followRoutes(routes); err != nil {
		return e, err
	}
	if suspects != nil {
		maps.DeleteFunc(e.changed, func(p netip.Prefix, _ bool) bool { return !suspects[p] })
		maps.DeleteFunc(s.paths.diverted, func(r table.Route, _ table.Path) bool { return !suspects[r.Prefix] })
	}
	e.Differ, e.wrong = len(e.changed), maps.Clone(e.changed)
	for r := range s.paths.diverted {
		e.wrong[r.Prefix] = true
	}
	e.Findings, err = s.find(savedOverdue(s.cfg.StateFile, time.Now()))
	return e, err
}

// savedOverdue reads the state file, and returns the prefixes whose leases the running service has marked as overdue. A single query cannot find
// these leases, because in one answer an overdue lease looks like a lease near its end.
func savedOverdue(stateFile string, now time.Time) (prefixes []netip.Prefix) {
	saved, _ := readState(stateFile, now) // only the service's user and root may read it
	for _, l := range saved {
		if l.Overdue && l.Until.After(now) {
			prefixes = append(prefixes, l.Prefix)
		}
	}
	return prefixes
}

// onceRounds is the maximum number of rounds that syncOnce tries while no server answers. It tries again because the cluster may be electing a leader.
const onceRounds = 3

// syncOnce queries each link once, and changes the routes. Before the queries, it restores the DHCP server's replies from the list "replied", and the leases
// from the list "saved". Both lists come from the state file.
func (s *service) syncOnce(ctx context.Context, replied, saved []*table.Lease) (Report, error) {
	if err := s.initTable(replied, saved); err != nil {
		return Report{}, err
	}
	report := Report{changed: map[netip.Prefix]bool{}}
	next := s.out.onEvent
	s.out.onEvent = func(e Event) {
		if e.Event == eventAdd || e.Event == eventChange || e.Event == eventRemove {
			report.Differ++
			report.changed[e.Prefix] = true
		}
		if next != nil {
			next(e)
		}
	}
	asked := make(chan round)
	go func() {
		r := s.runRound(ctx, requestor.DefaultDialTimeout)
		for n := 1; n < onceRounds && r.aborted && pause(ctx, time.Duration(n)*firstBackoff); n++ {
			r = s.runRound(ctx, requestor.DefaultDialTimeout)
		}
		asked <- r
	}()
	var err error
	for over := false; !over; {
		select {
		case <-s.tableChanged:
		case r := <-asked:
			over, report.Links, report.Unknown, report.Unanswered = true, len(r.links), r.unknown, r.err
		}
		if err == nil && (over || !s.dryRun) { // a dry run reports only the result
			err = s.install()
		}
	}
	err = errors.Join(err, s.inspectNextHops(), s.out.flush())
	n := s.table.Counts()
	report.Routes, report.Unplaced, report.Kept = n.Installed, n.Unplaced+n.Refused, n.Kept
	return report, err
}
