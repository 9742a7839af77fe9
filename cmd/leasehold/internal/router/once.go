package router

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/kernel"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// Report is what one round has found on a router.
type Report struct {
	Links, Routes int                     // how many links were queried, and how many routes the kernel should have
	Unknown       []netip.Prefix          // links that the server does not know
	Unanswered    error                   // nil: every link was answered
	Differ        int                     // routes that were changed, or would be
	Unplaced      map[netip.Prefix]string // prefixes without a route, and why; includes those that the kernel has refused
	Kept          map[netip.Prefix]string // routes that stay without a lease that confirms them, and why
	Silent        []netip.Prefix          // routes whose next hop does not answer
	Overdue       []netip.Prefix          // according to the state file; only Examine sets it
}

// Examine asks the servers once, and compares their leases with the kernel's routes. It changes nothing.
func Examine(ctx context.Context, cfg config.Routes) (_ Report, err error) {
	k, err := kernel.Open(kernel.Config{Table: cfg.TableID, VRF: cfg.VRF, ReadOnly: true})
	if err != nil {
		return Report{}, err
	}
	defer func() { err = errors.Join(err, k.Close()) }()
	log := slog.New(slog.DiscardHandler)
	s, err := newService(cfg, k, log, newOutput(log))
	if err != nil {
		return Report{}, err
	}
	s.setDryRun()
	saved, _ := readState(cfg.StateFile, time.Now()) // the running service's leases; only its user and root may read the file
	report, err := s.syncOnce(ctx, saved)
	report.Overdue = savedOverdue(cfg.StateFile, time.Now())
	return report, err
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

// syncOnce queries each link once, and changes the routes. saved has the leases that are already known.
func (s *service) syncOnce(ctx context.Context, saved []*table.Lease) (Report, error) {
	if err := s.initTable(saved); err != nil {
		return Report{}, err
	}
	report := Report{Unplaced: map[netip.Prefix]string{}, Kept: map[netip.Prefix]string{}}
	next := s.out.onEvent
	s.out.onEvent = func(e Event) {
		switch e.Event {
		case eventUnplaced, eventRefused:
			report.Unplaced[e.Prefix] = e.Reason
		case eventKept:
			report.Kept[e.Prefix] = e.Reason
		case eventSilent:
			report.Silent = append(report.Silent, e.Prefix)
		default:
			report.Differ++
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
	report.Routes = s.table.Counts().Installed
	slices.SortFunc(report.Silent, netip.Prefix.Compare)
	return report, err
}
