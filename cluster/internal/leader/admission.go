package leader

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/leasehold/leasehold/cluster/internal/contract"
)

// Admit waits until the nodes have room for an entry with so many changes. See cluster.Node.Admit.
func (l *Leader) Admit(ctx context.Context, changes int, backlog bool) (proposed func(*Pending), err error) {
	t := l.current.Load()
	if err := l.leads(t, ready); err != nil {
		return nil, fmt.Errorf("admit changes: %w", err)
	}
	return t.admission.admit(ctx, changes, backlog)
}

// admission limits the changes that feeders have proposed in one term, and that are not applied yet. Every read waits for those.
type admission struct {
	crowded chan struct{} // capacity 1: signalled when somebody has to wait
	ended   chan struct{} // closed with the term

	mu      sync.Mutex
	limit   int  // changes in each lane
	news    lane // has room again when the leader has applied an entry
	backlog lane // has room again when a majority has
}

// lane admits entries in the order of their arrival. A session waits with one entry at a time, so sessions take turns.
type lane struct {
	waiting  []*ticket
	proposed []*ticket
	used     int // changes that are admitted
	freed    int // changes that were applied since the last call of advance
}

// ticket is the place of one entry in a lane.
type ticket struct {
	changes  int
	admitted chan struct{} // nil unless it had to wait
	pending  *Pending
}

func newAdmission() *admission {
	return &admission{crowded: make(chan struct{}, 1), ended: make(chan struct{}), limit: firstLimit}
}

func (a *admission) admit(ctx context.Context, changes int, backlog bool) (proposed func(*Pending), err error) {
	l, t := &a.news, &ticket{changes: max(changes, 1)}
	if backlog {
		l = &a.backlog
	}
	if !a.enter(l, t) {
		select {
		case <-t.admitted:
		case <-a.ended:
			return nil, fmt.Errorf("wait until earlier changes are applied: %w", contract.ErrNotLeader)
		case <-ctx.Done():
			a.settle(l, t, nil)
			return nil, fmt.Errorf("wait until earlier changes are applied: %w", context.Cause(ctx))
		}
	}
	return func(p *Pending) { a.settle(l, t, p) }, nil
}

// enter admits a ticket, or else queues it and returns false. The last one may exceed the limit, so none is too large.
func (a *admission) enter(l *lane, t *ticket) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.news.free(anyIndex, a.limit)
	if l.used < a.limit {
		l.used += t.changes
		return true
	}
	t.admitted = make(chan struct{})
	l.waiting = append(l.waiting, t)
	select {
	case a.crowded <- struct{}{}:
	default:
	}
	return false
}

// settle binds a ticket to its proposal. If p is nil, it gives up the ticket's place.
func (a *admission) settle(l *lane, t *ticket, p *Pending) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p != nil {
		t.pending = p
		l.proposed = append(l.proposed, t)
	} else if i := slices.Index(l.waiting, t); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	} else {
		l.used -= t.changes
		l.admitWaiting(a.limit)
	}
}

// load is what the lanes hold, and have done since it was last taken.
type load struct {
	used, freed int
	waits       bool
}

// advance sets the limit, and frees the room of what is applied. A majority has applied the log up to the index.
func (a *admission) advance(index uint64, limit int) load {
	a.mu.Lock()
	defer a.mu.Unlock()
	waits := len(a.news.waiting)+len(a.backlog.waiting) > 0
	a.limit = limit
	a.news.free(anyIndex, limit)
	a.backlog.free(index, limit)
	freed := a.news.freed + a.backlog.freed
	a.news.freed, a.backlog.freed = 0, 0
	return load{used: a.news.used + a.backlog.used, freed: freed, waits: waits}
}

const anyIndex = ^uint64(0)

// free passes on the room of the proposals that have failed, or that the leader has applied at an index up to the given one.
func (l *lane) free(index uint64, limit int) {
	n := 0
	for _, t := range l.proposed {
		if !t.pending.isDone() || t.pending.result.Index > index {
			break
		}
		l.used -= t.changes
		l.freed += t.changes
		n++
	}
	l.proposed = slices.Delete(l.proposed, 0, n)
	l.admitWaiting(limit)
}

func (l *lane) admitWaiting(limit int) {
	n := 0
	for ; n < len(l.waiting) && l.used < limit; n++ {
		l.used += l.waiting[n].changes
		close(l.waiting[n].admitted)
	}
	l.waiting = slices.Delete(l.waiting, 0, n)
}
