package sender

import (
	"context"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
)

// receiptRows is about how many pushed rows share one receipt.
const receiptRows = 512

// pendingPush is a push that the cluster has not acknowledged.
type pendingPush struct {
	*input.Push
	receipt <-chan struct{} // closed when the cluster acknowledges the push; nil until a receipt is requested
}

// SendPushes sends all pushes that wait.
func (r *Run) SendPushes(ctx context.Context) error {
	waiting, first := r.Pusher.Take(), len(r.pending)
	if len(waiting) == 0 {
		return nil
	}
	r.pushesOff.Store(false) // Kea pushes, whatever its configuration file says
	r.Merge.Advance(r.Kea.Now())
	for _, p := range waiting {
		r.dropOutdated(p)
		r.pending = append(r.pending, pendingPush{Push: p}) // if ctx ends, the next run sends it
	}
	rows := 0
	for i, p := range waiting {
		for j := range p.Rows {
			if err := r.convert.send(ctx, &p.Rows[j], p.Arrived); err != nil {
				return err
			}
		}
		if rows += len(p.Rows); rows >= receiptRows {
			if err := r.requestReceipt(ctx, first+i+1); err != nil {
				return err
			}
			rows = 0
		}
	}
	if r.EarlyAnswers && first > 0 {
		return r.flushSoon(ctx)
	}
	return r.flush(ctx) // Kea waits, or no other batch is in flight
}

// dropOutdated removes the rows of a push for which a newer report is known.
func (r *Run) dropOutdated(p *input.Push) {
	kept := p.Rows[:0:0]
	for i := range p.Rows {
		row := &p.Rows[i]
		late := p.IsLate(row)
		d := r.Merge.DecidePush(row, p.Arrived, p.Conn, late)
		if d.Ask && late {
			r.askKea(row, input.LatePush)
		} else if d.Ask {
			r.askKea(row, input.UnclearOrder)
		}
		if !d.Send {
			r.Report.LeftOut.Add(1)
			continue
		}
		if !r.Roles.Journal { // else the Journal's record decides, which may be newer
			r.Kea.Unread.Remove(row)
		}
		r.noteSent(row)
		kept = append(kept, *row)
	}
	p.Rows = kept
}

// resendPushes sends the pushes again that an earlier run has sent without an acknowledgement.
func (r *Run) resendPushes(ctx context.Context) error {
	r.Merge.Advance(r.Kea.Now())
	for i, p := range r.pending {
		r.pending[i].receipt = nil
		for j := range p.Rows {
			if row := &p.Rows[j]; r.Merge.IsNewest(row) {
				if err := r.convert.send(ctx, row, p.Arrived); err != nil {
					return err
				}
			}
		}
	}
	if len(r.pending) == 0 {
		return nil
	}
	return r.requestReceipt(ctx, len(r.pending))
}

// requestReceipt gets a receipt for everything sent so far. Each of the first n pending pushes gets this receipt, unless it already has one.
func (r *Run) requestReceipt(ctx context.Context, n int) error {
	request := r.sink.Receipt
	if r.EarlyAnswers { // Kea does not wait for the cluster's acknowledgement, so the receipt is not urgent
		request = r.sink.UnhurriedReceipt
	}
	receipt, err := request(ctx)
	for i := n - 1; err == nil && i >= 0 && r.pending[i].receipt == nil; i-- {
		r.pending[i].receipt = receipt
		input.Replace(r.pending[i].Receipts, receipt)
	}
	return err
}

// ReleasePushes releases the pushes that the cluster has acknowledged.
func (r *Run) ReleasePushes() {
	for len(r.pending) > 0 {
		select {
		case <-r.pending[0].receipt: // never ready while it is nil
		default:
			return
		}
		r.Pusher.Release(r.pending[0].Push, true)
		r.pending[0], r.pending = pendingPush{}, r.pending[1:]
	}
}

// repairLostPushes requests a resync if one is due for lost pushes.
func (r *Run) repairLostPushes() {
	isNew, due, wait := r.Merge.ResyncAfterLoss(r.Kea.Now(), r.Report.LostPushes.Load(), r.Pusher.Stalled())
	if wait > 0 {
		r.repairTimer.Reset(wait)
	}
	if !isNew {
		return
	}
	r.Report.Gaps.Add(1)
	if due != merge.Nobody {
		r.Kea.Log.Warn("pushes from Kea were lost; reading all leases again")
		r.requestResync(due)
	} else if !r.Roles.CanResync() {
		r.Kea.Log.Error("pushes from Kea were lost; cannot read the leases again without the lease file or Kea's command API")
	}
}
