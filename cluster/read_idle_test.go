package cluster_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// idleQuestions counts the questions for read indexes in which a node says that it is idle, and the others.
type idleQuestions struct {
	raft.Transport
	idle, busy *atomic.Int64
}

func (q idleQuestions) AskIndex(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, r transport.IndexRequest) (transport.IndexAnswer, error) {
	if r.Idle {
		q.idle.Add(1)
	} else if !r.TermOnly {
		q.busy.Add(1)
	}
	return q.Transport.(transport.IndexAsker).AskIndex(ctx, id, addr, r)
}

// TestFollowerSaysWhetherItHasReaders follows what the leader hears: it tells only followers with readers of each commit.
func TestFollowerSaysWhetherItHasReaders(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var idle, busy atomic.Int64
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections, Deps: func(_ *clustertest.Member, d *cluster.Deps) {
		intercept := d.Intercept
		d.Intercept = func(t raft.Transport) raft.Transport { return idleQuestions{intercept(t), &idle, &busy} }
	}})
	follower := c.Followers()[0]
	allIdle := func() {
		others, until := busy.Load(), idle.Load()+8
		c.Until("all followers say that they are idle", func() bool {
			if now := busy.Load(); now != others {
				others, until = now, idle.Load()+8
			}
			return idle.Load() >= until
		})
	}
	allIdle()
	before := busy.Load()
	c.Until("the question of a read is not idle", func() bool {
		v, err := follower.Node().View(deadline(t))
		errtest.Must(t, err)
		v.Release()
		return busy.Load() > before
	})
	allIdle()
	before = busy.Load()
	follower.FSM().Feed().Changed()
	c.Until("a follower on which a subscriber waits is not idle", func() bool { return busy.Load() > before })
}
