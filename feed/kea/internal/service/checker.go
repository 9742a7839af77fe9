package service

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Checker checks one Kea from time to time.
type Checker struct {
	Leases Leases // the sender fills it

	kea          *keastate.State
	result       atomic.Pointer[feed.Service]
	dropsAnswers atomic.Bool

	// Only Check uses these fields.
	loads    uint64 // control.Health.Loads at the last check
	sockets  socketWatch
	failures failureWatch
	answers  answerWatch
}

// NewChecker returns a Checker that knows nothing yet. It starts nothing.
func NewChecker(kea *keastate.State) *Checker { return &Checker{kea: kea} }

// Result returns what the last check has found, with the relationships in Kea's newest answer, or nil. It is safe for concurrent use.
func (c *Checker) Result() *feed.Service {
	found, h := c.result.Load(), c.kea.LastStatus()
	if h == nil || c.kea.PairState() == "" {
		return found
	}
	result := *cmp.Or(found, new(feed.Service))
	result.Relationships = h.ReportPairs(cmp.Or(c.kea.Setup(), new(input.Setup)))
	for _, r := range result.Relationships {
		if r.GetState() == r.GetMode() && len(r.GetScopes()) > 0 && r.GetDisabledBy() == "" && c.dropsAnswers.Load() {
			r.DisabledBy, r.UnusualMs = "updates", max(r.GetUnusualMs(), r.GetPatienceMs())
		}
	}
	return &result
}

// Run checks Kea as often as its status is polled, until ctx ends.
func (c *Checker) Run(ctx context.Context) {
	tick := time.NewTicker(c.kea.PollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.Check(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// Check checks Kea once. It is used by one goroutine at a time. It ignores commands that fail, because the inputs report an unreachable Kea.
func (c *Checker) Check(ctx context.Context) {
	now := c.kea.Now()
	problems := findFullDisk(c.kea.LeaseFile)
	if h := c.kea.LastStatus(); h != nil && h.Process && now.Sub(h.Asked) < 3*keastate.IdlePoll {
		if h.Loads() != c.loads { // the cause may be gone, and the counters begin again
			c.loads, c.sockets, c.failures = h.Loads(), socketWatch{}, failureWatch{}
		}
		c.dropsAnswers.Store(h.Paired() && c.answers.check(ctx, c.kea.Control, now))
		problems = slices.Concat(problems, c.sockets.check(ctx, c.kea, h), c.failures.check(ctx, c.kea.Control, c.Leases.linksByID(), now))
	}
	keaTime := now.Add(c.kea.Clock.Correction())
	result := &feed.Service{Problems: append(problems, c.Leases.findDeletedSubnets(keaTime)...), Declined: c.Leases.countDeclined(keaTime)}
	if len(result.Problems)+len(result.Declined) == 0 {
		result = nil
	}
	c.result.Store(result)
}

// minFreeSpace is the free space, in octets, below which a disk counts as full. Some file systems refuse writes before they count zero.
const minFreeSpace = 1 << 20

// findFullDisk returns a problem if the disk of the lease file is full. Kea counts no failed writes. If the file is missing, its folder counts.
func findFullDisk(leaseFile string) []*ingestv1.Problem {
	var s unix.Statfs_t
	if leaseFile == "" || unix.Statfs(leaseFile, &s) != nil && unix.Statfs(filepath.Dir(leaseFile), &s) != nil || s.Blocks == 0 {
		return nil
	}
	return judgeDisk(leaseFile, &s)
}

// judgeDisk returns a problem if the disk s lacks inodes or space.
func judgeDisk(leaseFile string, s *unix.Statfs_t) []*ingestv1.Problem {
	if s.Files > 0 && s.Ffree == 0 { // some file systems count no inodes
		return []*ingestv1.Problem{{Code: ingestv1.ProblemDiskFull, Text: fmt.Sprintf("the disk of Kea's lease file %s has no free inodes", leaseFile)}}
	}
	free := uint64(max(s.Bavail, 0)) * uint64(s.Bsize)
	if free >= minFreeSpace {
		return nil
	}
	return []*ingestv1.Problem{{Code: ingestv1.ProblemDiskFull, Text: fmt.Sprintf("the disk of Kea's lease file %s has %d KiB of free space", leaseFile, free>>10)}}
}

// socketWatch follows the sockets of one of Kea's configurations.
type socketWatch struct {
	failed   bool  // at the last check
	received int64 // how many messages Kea had got when they first failed
	hears    bool  // it has got more since
}

// check returns a problem if Kea lacks a socket now, and did so at the last check: at a boot, Kea may wait a moment for its link.
//
// With the interface "*", Kea also complains about spare ports without a cable. So then only a Kea that hears no client has a problem.
func (w *socketWatch) check(ctx context.Context, kea *keastate.State, h *control.Health) []*ingestv1.Problem {
	first := !w.failed
	if w.failed = len(h.SocketErrors) > 0; !w.failed {
		return nil
	}
	if setup := kea.Setup(); (setup == nil || !setup.NamesInterfaces) && !w.hears {
		n, err := kea.Control.Received(ctx)
		if err != nil {
			w.failed = !first
			return nil
		}
		if first && h.Reloaded.After(h.Started) { // a reload keeps this counter
			w.received = n
		}
		w.hears = n > w.received
	}
	if first || w.hears {
		return nil
	}
	return []*ingestv1.Problem{{Code: ingestv1.ProblemNoSocket, Text: "Kea could not open a socket: " + strings.Join(h.SocketErrors, ", ")}}
}
