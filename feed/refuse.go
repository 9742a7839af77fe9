package feed

import (
	"strconv"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// A node that refuses a change ends the stream with INVALID_ARGUMENT. If the node names the change, the agent removes it from its batch.
// Otherwise the batches that were in flight are suspects, and are sent one at a time. The batch that is refused again is halved until only
// one change is left, which is removed. Later batches were not applied, so removing or inserting a batch only shifts their sequence numbers.
// Each refusal narrows the search, so the search ends.

// refusedChange identifies the change that a node has refused. known is false if the node has not named it.
type refusedChange struct {
	sequence uint64
	change   int // index in the batch, from 0
	known    bool
}

// refusedChangeOf returns which change a node has refused. It reads the ErrorInfo that the ingest service attaches to INVALID_ARGUMENT.
func refusedChangeOf(err error) refusedChange {
	for _, detail := range status.Convert(err).Details() {
		info, ok := detail.(*errdetails.ErrorInfo)
		if !ok {
			continue
		}
		sequence, errSequence := strconv.ParseUint(info.GetMetadata()["sequence"], 10, 64)
		change, errChange := strconv.Atoi(info.GetMetadata()["change"])
		if errSequence == nil && errChange == nil && change >= 0 {
			return refusedChange{sequence: sequence, change: change, known: true}
		}
	}
	return refusedChange{}
}

// isolate removes the refused change from its batch, and returns it. If the change is not identified yet, isolate narrows the search and
// returns nil. At least one batch must be in flight. The error is ErrRefused if the node has refused the begin or the end of a resync.
func (w *window) isolate(c refusedChange) (refused *ingestv1.Change, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.known && c.sequence >= w.base && c.sequence < w.base+uint64(w.next) {
		at := int(c.sequence - w.base)
		if c.change < w.pending[at].tally.changes() {
			return w.remove(at, c.change), nil
		}
	}
	if w.next > 1 {
		w.suspects = w.next
		return nil, nil
	}
	b := w.pending[0]
	switch n := b.tally.changes(); n {
	case 0:
		return nil, ErrRefused
	case 1:
		return w.remove(0, 0), nil
	default:
		w.replace(0, b.filter(func(i int) bool { return i < n/2 }), b.filter(func(i int) bool { return i >= n/2 }))
		w.suspects = max(w.suspects+1, 2)
		return nil, nil
	}
}

// remove removes the change with the index change from the batch w.pending[at], and returns it.
func (w *window) remove(at, change int) (removed *ingestv1.Change) {
	i := 0
	for record := range w.pending[at].records {
		if i == change {
			removed = decodeRecord(record)
		}
		i++
	}
	if rest := w.pending[at].filter(func(i int) bool { return i != change }); rest.tally.changes() > 0 {
		w.replace(at, rest)
	} else {
		w.replace(at)
		w.suspects = max(0, w.suspects-1)
	}
	return removed
}

// replace removes the batch at the index at, and inserts the batches in others in its place. No session may be running.
func (w *window) replace(at int, others ...*batch) {
	old := w.pending[at]
	w.octets -= old.memorySize()
	for _, b := range others {
		w.octets += b.memorySize()
	}
	switch {
	case len(others) > 0:
		others[len(others)-1].receipts = old.receipts
	case at > 0:
		w.pending[at-1].receipts = append(w.pending[at-1].receipts, old.receipts...)
	default: // all earlier batches are acknowledged, and this one never will be
		old.closeReceipts()
	}
	w.pending = append(w.pending[:at:at], append(others, w.pending[at+1:]...)...)
	w.next, w.octetsInFlight = 0, 0
	w.sent = min(w.sent, w.base+uint64(at)-1) // the sequence numbers from here on will refer to other batches
	old.body.Free()
	signal(w.room)
	signal(w.ready)
}
