package leasequery

import (
	"context"
	"errors"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
)

// errAlone is the error for a query that asks for changes while the node is cut off from the cluster.
var errAlone = errors.New("this node is not in touch with a leader")

// agentsInterval is the polling interval of awaitView. After an outage, awaitView waits until the agents have delivered the leases that they have
// buffered.
const agentsInterval = 50 * time.Millisecond

// awaitView waits for a view from which a query can be answered.
//
// The result alone is nil unless the node is cut off from the cluster. A node that is cut off returns its view in both results. But if the query
// needs ended bindings (needsEnds), such a node returns errAlone, because the ended leases may be in use again.
func (e *Engine) awaitView(ctx context.Context, needsEnds bool) (_ binding.View, alone partial.View, _ error) {
	for {
		view, alone, err := partial.BestView(ctx, e.state, partial.StreamPatience)
		if err != nil {
			return nil, nil, err
		}
		if alone != nil && needsEnds {
			view.Release()
			return nil, nil, errAlone
		}
		if !e.state.ExpectsLeases(view) {
			return view, alone, nil
		}
		view.Release()
		select {
		case <-time.After(agentsInterval):
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
}

// awaitFirstView returns the view at which a subscription begins. If the node is cut off from the cluster, it returns errAlone immediately.
func (e *Engine) awaitFirstView(ctx context.Context) (binding.History, error) {
	if partial.IsAlone(e.state) {
		return nil, errAlone
	}
	return e.state.View(ctx)
}

// release releases the view, if there is one.
func release(view *binding.History) {
	if *view != nil {
		(*view).Release()
		*view = nil
	}
}
