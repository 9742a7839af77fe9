package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// After all nodes were down, cluster time continues from their wall clocks. If those are ahead, every stored lease looks too old, and the
// agent's next proof would end it. Only an agent that has kept running knows how long the outage really was.

// errTimeJumped ends an epoch, so that a resync dates all leases anew.
var errTimeJumped = errors.New("cluster time has jumped forward")

// smallestJump is more than the step by which a new leader may correct cluster time.
const smallestJump = 15 * time.Second

// clusterTime is a reading of the cluster's clock. The zero value is none.
type clusterTime struct {
	ms       uint64
	earliest time.Time // it was not read before this instant, however long its message was held up
}

// checkClusterTime returns an error that wraps errTimeJumped if cluster time has gained on this machine's since the previous Look.
func (s *session) checkClusterTime(look *ingestv1.Look) error {
	if look.GetClusterTimeMs() == 0 {
		return nil
	}
	a, last := s.agent, s.agent.clusterTime
	a.clusterTime = clusterTime{look.GetClusterTimeMs(), cmp.Or(s.asked, s.hello)} // the leader sends one Look at a time
	s.asked = time.Now()
	gain := time.Duration(a.clusterTime.ms-last.ms)*time.Millisecond - s.asked.Sub(last.earliest)
	if last.ms == 0 || gain < smallestJump || !ingestv1.OfAgent(s.epoch) || !a.status.makesResyncs() {
		return nil
	}
	return fmt.Errorf("%w by %v: check the clocks of the nodes", errTimeJumped, gain.Round(time.Second))
}

// deliverBeforeResync returns the jump of cluster time once the pending changes are acknowledged, or nil if ctx ends. A resync cannot replace
// them: it takes a release for a loss if the server has restarted or cleaned up since.
func (s *session) deliverBeforeResync(ctx context.Context) error {
	s.window.allowHolding(false)
	select {
	case <-s.window.receipt():
		return s.agent.timeJump
	case <-ctx.Done():
		return nil
	}
}
