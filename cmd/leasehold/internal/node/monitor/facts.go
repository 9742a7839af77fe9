package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/backup"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diskspace"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// countWindow is the period over which a node counts its writes, leader losses and conflicts for NodeFacts.
const countWindow = 15 * time.Minute

// totals is one sample of a node's counters. The counters run from the start of the node.
type totals struct {
	at                                           time.Time
	writes, slowWrites, losses, conflicts, terms uint64
}

// ownFacts is what a monitor remembers of its own node.
type ownFacts struct {
	mu          sync.Mutex
	earlier     []totals // the samples of the last countWindow, the oldest first
	unreachable []string
}

func (o *ownFacts) setUnreachable(members []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unreachable = members
}

// applyWindow changes the counters in f from totals since the start to counts within the last countWindow. It also adds the unreachable
// members to f. The counts are 0 until the node is ready for the first time, because until then it replays old entries.
func (o *ownFacts) applyWindow(f *adminv1.NodeFacts, ready bool, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	t := totals{now, f.GetWrites(), f.GetSlowWrites(), f.GetLeaderLosses(), f.GetConflicts(), f.GetNewTerms()}
	o.earlier = slices.DeleteFunc(o.earlier, func(e totals) bool { return !ready || now.Sub(e.at) > countWindow })
	if len(o.earlier) == 0 || now.Sub(o.earlier[len(o.earlier)-1].at) >= gatherInterval {
		o.earlier = append(o.earlier, t)
	}
	first := o.earlier[0]
	f.Writes, f.SlowWrites, f.LeaderLosses = t.writes-first.writes, t.slowWrites-first.slowWrites, t.losses-first.losses
	f.NewTerms = new(t.terms - min(first.terms, t.terms))
	f.Conflicts, f.Unreachable = t.conflicts-min(first.conflicts, t.conflicts), o.unreachable
}

// GetFacts returns the facts that only this node knows about itself.
func (m *Monitor) GetFacts(context.Context, *adminv1.GetFactsRequest) (*adminv1.NodeFacts, error) {
	return m.facts(), nil
}

func (m *Monitor) facts() *adminv1.NodeFacts {
	ready := false
	select {
	case <-m.deps.Node.Ready():
		ready = true
	default:
	}
	f := m.deps.Own()
	m.own.applyWindow(f, ready, time.Now())
	if f.GetConflicts() > 0 { // agents that catch up one after the other disagree for a moment
		f.Conflicts = min(f.GetConflicts(), m.deps.SharedAddresses())
	}
	f.Name, f.UptimeMs = m.deps.Node.Name(), uint64(time.Since(m.started).Milliseconds())
	f.SyncMs = uint64(m.deps.Node.SyncTime().Milliseconds())
	f.StandstillMs = uint64(m.deps.Node.Standstill().Milliseconds())
	p := m.deps.Node.PartialStatus()
	f.Partial = &adminv1.PartialAnswers{LeftMs: uint64(p.Left.Milliseconds()), Refusal: string(p.Refusal), AgeMs: uint64(p.Age.Milliseconds())}
	if m.deps.Node.DiskStalled() != nil { // reading may hang, too
		return f
	}
	f.DiskFree, f.SnapshotSize = diskspace.Measure(m.deps.Config().DataDir)
	f.Backup = backup.Facts(m.deps.Config().DataDir, time.Now())
	return f
}
