package feed

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Each batch costs every node a transaction on its disk, which writes some ten kilobytes. So the window holds back batches that have only
// renewals, and joins them. It releases them as soon as somebody waits: with any other change, for a receipt, and for a look that needs them.

// maxHold is how long renewals are held at most. Usually the leader's next look comes first, and that reaches all agents at once.
const maxHold = time.Second

// heldBatches are the batches that come after all pending ones, and have no sequence number yet.
type heldBatches struct {
	maxChanges, maxOctets int  // of the joined batch; 0: nothing is held
	forbidden             bool // by the leader

	batches         []*batch
	changes, octets int
	timer           *time.Timer // runs while there are batches
	reader          ingestv1.LeaseReader
}

// fits reports whether b can be joined to the held batches.
func (h *heldBatches) fits(b *batch) bool {
	const growth = 8 // octets of a change whose age grows
	n := h.changes + b.tally.changes()
	return b.content == changes && n <= h.maxChanges && h.octets+b.body.Len()+growth*n <= h.maxOctets
}

// add appends a batch to the window. The caller holds mu.
func (w *window) add(b *batch) {
	h := &w.held
	if !h.fits(b) {
		w.release()
	}
	mayWait := b.mayWait && !h.forbidden && h.fits(b)
	h.batches, h.changes, h.octets = append(h.batches, b), h.changes+b.tally.changes(), h.octets+b.body.Len()
	if w.octets += b.memorySize(); !mayWait {
		w.release()
	} else if h.timer == nil {
		h.timer = time.AfterFunc(maxHold, w.hurry)
	}
}

// hurry releases the held batches.
func (w *window) hurry() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.release()
}

// allowHolding records the leader's decision, and releases the held batches. It reports whether the decision has changed.
func (w *window) allowHolding(allowed bool) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.release()
	changed, w.held.forbidden = w.held.forbidden == allowed, !allowed
	return changed
}

// release makes one pending batch of the held ones. The caller holds mu.
func (w *window) release() {
	h := &w.held
	if len(h.batches) == 0 {
		return
	}
	if h.timer != nil {
		h.timer.Stop()
	}
	for _, b := range h.batches {
		w.octets -= b.memorySize()
	}
	joined := h.join()
	w.pending, w.octets = append(w.pending, joined), w.octets+joined.memorySize()
	clear(h.batches)
	h.batches, h.changes, h.octets, h.timer = h.batches[:0], 0, 0, nil
	signal(w.ready)
}

// join returns one batch with the changes of all. Its ages count from the time of the last batch, which alone may have more than renewals.
//
// It leaves out a renewal if the last batch alters that lease. The partner's agent may have sent both already, and the cluster cannot order
// the transactions of one second: the lease would move back for a moment.
func (h *heldBatches) join() *batch {
	last := h.batches[len(h.batches)-1]
	if len(h.batches) == 1 {
		return last
	}
	body, joined := make([]byte, 0, h.octets+2*h.changes), *last
	for _, b := range h.batches[:len(h.batches)-1] {
		older := last.taken.Sub(b.taken).Milliseconds()
		for record := range b.records {
			if len(last.altered) > 0 && slices.Contains(last.altered, keyOf(decodeRecord(record))) {
				continue
			}
			lease, lease4 := h.readLease(record)
			joined.tally.leases++
			if body = protowire.AppendTag(body, fieldChanges, protowire.BytesType); lease != nil {
				lease.AgeMs += older
				body = ingestv1.AppendUpsert(protowire.AppendVarint(body, uint64(ingestv1.UpsertSize(lease))), lease)
			} else {
				lease4.AgeMs += older
				body = ingestv1.AppendUpsert4(protowire.AppendVarint(body, uint64(ingestv1.Upsert4Size(lease4))), lease4)
			}
		}
		joined.receipts = append(joined.receipts, b.receipts...)
		b.body.Free()
	}
	joined.body = mem.SliceBuffer(append(body, last.body.ReadOnlyData()...))
	last.body.Free()
	return &joined
}

// readLease decodes a held renewal. One result is nil, and the other is valid until the next call.
func (h *heldBatches) readLease(record []byte) (*ingestv1.Lease, *ingestv1.Lease4) {
	change, _ := protowire.ConsumeBytes(record[protowire.SizeTag(fieldChanges):])
	if lease := h.reader.Read(change); lease != nil {
		return lease, nil
	}
	if lease := h.reader.Read4(change); lease != nil {
		return nil, lease
	}
	c := decodeRecord(record)
	return c.GetUpsert(), c.GetUpsert4()
}

// has reports whether a held renewal has one of the keys.
func (h *heldBatches) has(keys *ingestv1.Keys) bool {
	in := func(list [][]byte, value []byte) bool {
		return slices.ContainsFunc(list, func(key []byte) bool { return bytes.Equal(key, value) })
	}
	for _, b := range h.batches {
		for record := range b.records {
			if _, l := h.readLease(record); in(keys.GetAddresses(), l.GetAddress()) || in(keys.GetHardwareAddresses(), l.GetHardwareAddress()) ||
				in(keys.GetClientIds(), l.GetClientId()) {
				return true
			}
		}
	}
	return false
}

// receiptForLook returns a channel that is closed when the cluster has all that a look must prove. holds says that renewals stay behind.
func (w *window) receiptForLook(request *ingestv1.Look) (_ <-chan struct{}, holds bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !request.GetOnlyKeys() || w.held.has(request.GetKeys()) { // another server may have ended that lease in the cluster
		w.release()
	}
	return addReceipt(w.pending), len(w.held.batches) > 0
}

// holds reports whether renewals are held.
func (w *window) holds() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.held.batches) > 0
}
