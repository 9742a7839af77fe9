package cluster_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// lagging applies each entry later than one attempt to get a confirmation lasts.
type lagging struct {
	*fsm.FSM
	on *atomic.Bool
}

// ApplyBatch applies entries late.
func (l lagging) ApplyBatch(logs []*raft.Log) []any {
	if l.on.Load() {
		<-time.After(time.Until(logs[0].AppendedAt.Add(survey.Timeout + time.Second))) // the attempt's timeout is real time
	}
	return l.FSM.ApplyBatch(logs)
}

func TestNodeThatStaysBehindIsConfirmed(t *testing.T) {
	slowtest.Skip(t)
	var lags [3]atomic.Bool
	c := clustertest.New(t, clustertest.Options{Machine: func(m *clustertest.Member, sm *fsm.FSM) cluster.StateMachine { return lagging{sm, &lags[m.Index]} }})
	m := c.Followers()[0]
	lags[m.Index].Store(true)
	defer lags[m.Index].Store(false)
	put(t, c, func() []byte { return lease(t, 1, 1, 0, 1, 3600) })
	behindSince := time.Now()
	c.Until("the node has a confirmation from the time in which it is behind", func() bool {
		since := time.Since(behindSince)
		age, ok := m.Node().Fresh()
		return ok && age < since
	})
}
