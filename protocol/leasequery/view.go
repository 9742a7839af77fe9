package leasequery

import (
	"context"
	"errors"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// errAlone is why a node that is cut off refuses to send changes.
var errAlone = errors.New("this node is not in touch with a leader")

// agentsInterval is how often a waiting query checks whether the agents have delivered what they kept during an outage.
const agentsInterval = 50 * time.Millisecond

// awaitView returns the view for an answer. If the node is cut off, alone is the same view. Such a node refuses a query that needs ends, because
// the ended leases may be in use again.
func (e *Engine) awaitView(ctx context.Context, needsEnds bool) (_ leaseview.View, alone partial.View, _ error) {
	for {
		view, alone, err := e.source.BestView(ctx, partial.StreamPatience)
		if err != nil {
			return nil, nil, err
		}
		if alone != nil && needsEnds {
			view.Release()
			return nil, nil, errAlone
		}
		if !e.source.ExpectsLeases(view) {
			return leaseview.Of(view), alone, nil
		}
		view.Release()
		select {
		case <-time.After(agentsInterval):
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
}

// awaitFirstView returns the view at which a subscription begins. A node that is cut off refuses without a wait.
func (e *Engine) awaitFirstView(ctx context.Context) (binding.View, error) {
	if e.source.IsAlone() {
		return nil, errAlone
	}
	return e.state.View(ctx)
}
