package leasequery

import (
	"context"
	"errors"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// A partial answer has the leases of a node that is cut off, and ends with QueryTerminated (RFC 5460 5.5). It never says that there is no
// lease, or that one has ended.

// errAlone is why a node that is cut off refuses to send changes.
var errAlone = errors.New("this node is not in touch with a leader")

// agentsInterval is how often a query looks whether the agents have delivered what they kept during an outage.
const agentsInterval = 50 * time.Millisecond

// viewFor returns the view for an answer of Begin: see partial.Source.BestView.
func (e *Engine) viewFor(ctx context.Context, q *query) (binding.View, partial.View, error) {
	for {
		view, alone, err := e.source.BestView(ctx, partial.StreamPatience)
		if err != nil {
			return nil, nil, err
		}
		if alone != nil && (q.span.hasStart || q.span.hasEnd) { // its ends may be those of leases that are in use again
			view.Release()
			return nil, nil, errAlone
		}
		if !e.source.ExpectsLeases(view) {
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

// viewForSubscription returns the view at which a subscription begins. A node that is cut off refuses without a wait.
func (e *Engine) viewForSubscription(ctx context.Context) (binding.View, error) {
	if e.source.IsAlone() {
		return nil, errAlone
	}
	return e.state.View(ctx)
}

// Partial reports whether the answer comes from a node that is cut off, and so ends with QueryTerminated after its leases (but see
// read.max_staleness). Unlike after a failure, the other answers on the connection must go on.
func (a *Answer) Partial() bool { return a.partial }

// announcePartial appends the status Success with the text of a partial answer. In the first message, it lets a requestor that knows this text
// ask another node at once.
func (a *Answer) announcePartial(dst []byte) []byte {
	dst, _ = dhcpv6.StatusCode{Status: dhcpv6.StatusSuccess, Text: a.alone.Reason()}.AppendBinary(dst) // the text is short
	return dst
}

// endPartial appends the last message of a partial answer.
func (a *Answer) endPartial(dst []byte) ([]byte, bool, error) {
	if a.alone.Recent() {
		if a.phase == unsent {
			dst = a.appendReply(dst)
		} else {
			dst = a.appendBase(dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryDone, a.id))
		}
		a.phase, a.aborted = ended, refusal{dhcpv6.StatusSuccess, a.alone.Reason()}
		return a.announcePartial(dst), false, nil
	}
	dst, err := a.Abort(dst, dhcpv6.StatusQueryTerminated, a.alone.Reason())
	a.failed = false
	return dst, false, err
}
