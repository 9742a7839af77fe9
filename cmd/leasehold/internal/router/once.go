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
	Links, Routes int                     // that were asked for; that the kernel should have
	Unknown       []netip.Prefix          // links that the server does not know
	Unanswered    error                   // nil: every link was answered
	Differ        int                     // routes that were changed, or would be
	Unplaced      map[netip.Prefix]string // why; also those that the kernel has refused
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
	s.dryRun = true
	saved, _ := readState(cfg.StateFile, time.Now()) // what the service knows; only its user and root may read that
	report, err := s.once(ctx, saved)
	report.Overdue = savedOverdue(cfg.StateFile, time.Now())
	return report, err
}

// savedOverdue returns the prefixes that the service has found overdue. One answer cannot show that: the lease looks like one near its end.
func savedOverdue(stateFile string, now time.Time) (prefixes []netip.Prefix) {
	saved, _ := readState(stateFile, now) // only the service's user and root may read it
	for _, l := range saved {
		if l.Overdue && l.Until.After(now) {
			prefixes = append(prefixes, l.Prefix)
		}
	}
	return prefixes
}

// onceRounds is how often a single run asks if no server answers: an election may be under way.
const onceRounds = 3

// once asks for each link, and changes the routes. saved are leases that are known already.
func (s *service) once(ctx context.Context, saved []*table.Lease) (Report, error) {
	if err := s.begin(saved); err != nil {
		return Report{}, err
	}
	report := Report{Unplaced: map[netip.Prefix]string{}, Kept: map[netip.Prefix]string{}}
	next := s.out.each
	s.out.each = func(e Event) {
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
		r := s.ask(ctx, requestor.DefaultDialTimeout)
		for n := 1; n < onceRounds && r.aborted && pause(ctx, time.Duration(n)*firstBackoff); n++ {
			r = s.ask(ctx, requestor.DefaultDialTimeout)
		}
		asked <- r
	}()
	var err error
	for over := false; !over; {
		select {
		case <-s.dirty:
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
