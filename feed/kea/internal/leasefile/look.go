package leasefile

import (
	"context"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/doorbell"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// replacedFile is the problem of FollowRun.replaced.
var replacedFile = problem.Problem{About: "the replaced lease file", Code: problem.Notice,
	Text: "the lease file was replaced and has not grown since, so it does not prove that a lease is missing: if Kea ran at that time, restart Kea"}

// abandonedFile is the problem of FollowRun.abandoned.
var abandonedFile = replacedFile.With("a DHCP server runs, but does not have the lease file open, so the file does not prove that a lease is " +
	"missing: if it was replaced while Kea ran, restart Kea")

// Look makes Read go to the end of the lease file at once. It returns true if Read has then passed on every whole line that Kea had written
// before the call. It returns false during a resync, while the file is missing, and if Kea may write to another file.
func (f *Follower) Look(ctx context.Context) bool { return f.following.Load() && f.looks.Ask(ctx) }

// isCurrent reports whether the run reads the file that Kea writes, and has missed no line since its resync.
func (s *FollowRun) isCurrent() bool {
	c := s.Tail
	chainIsWhole := c != nil && c.Broken == nil && c.missing.IsZero() && !c.removed
	return chainIsWhole && !s.resyncDue && !s.replaced && !s.abandoned
}

// checkAbandoned finds a file that was replaced before this run. Once the answer is no, the run itself sees what happens to the file.
// It also notes a Kea that keeps running after the run has seen a replacement.
func (s *FollowRun) checkAbandoned() {
	s.lost = s.lost || s.replaced && s.Config.Family.Get() != scan.IPv6 && s.Abandoned(s.Config.Path)
	if s.abandoned && s.Tail != nil {
		s.abandoned = s.Config.Family.Get() != scan.IPv6 && s.Abandoned(s.Config.Path)
	}
}

// noteReplaced stores or ends the problems replacedFile and abandonedFile.
func (s *FollowRun) noteReplaced() {
	switch {
	case s.replaced:
		s.problems.Put(replacedFile)
	case s.abandoned && s.Tail != nil:
		s.problems.Put(abandonedFile)
	default:
		s.problems.Put(replacedFile.With(""))
	}
}

// wait is Bell.Wait, but also returns when a look is requested.
func (s *FollowRun) wait(b Bell, requests <-chan struct{}, most time.Duration) (doorbell.Wakeup, error) {
	ctx, cancel := context.WithCancel(s.Ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	group.Go(func() {
		select {
		case <-s.looks.Wake():
			cancel()
		case <-ctx.Done():
		}
	})
	why, err := b.Wait(ctx, requests, most)
	if err != nil && ctx.Err() != nil && s.Ctx.Err() == nil {
		return doorbell.Late, nil
	}
	return why, err
}
