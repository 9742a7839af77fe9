package feed

import (
	"cmp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/loss"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// maxHistory limits the memory for the acknowledged batches that a window keeps, in octets. Keeping only the newest batches is enough, because a
// server that loses data loses its newest leases first.
const maxHistory = 512 << 10

// history has the newest acknowledged batches of a window, in order.
type history struct {
	batches []*batch
	octets  int
	lacking int // how many of the last ones the cluster no longer has
}

// add takes over b and its body.
func (h *history) add(b *batch) {
	h.batches = append(h.batches, b)
	h.octets += b.memorySize()
	for h.octets > maxHistory {
		h.dropOldest()
	}
}

func (h *history) dropOldest() {
	h.octets -= h.batches[0].memorySize()
	h.batches[0].body.Free()
	h.batches[0] = nil
	h.batches = h.batches[1:]
}

// forgetHistoryBefore drops the batches before the first resync with this Memory, which the cluster has. A recovered cluster has no sequence
// numbers, and would else seem to lack them too. 0 drops nothing.
func (w *window) forgetHistoryBefore(memory uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for range slices.IndexFunc(w.history.batches, func(b *batch) bool { return memory != 0 && b.memory == memory }) {
		w.history.dropOldest()
	}
}

// noteUndelivered records in r the changes of all batches that the cluster may lack. Call it only while no session is running.
func (w *window) noteUndelivered(r *loss.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.release()
	h := &w.history
	for _, b := range slices.Concat(h.batches[len(h.batches)-h.lacking:], w.pending) {
		if b.lost {
			r.NoteUndeliveredLoss()
		}
		if b.content != changes {
			continue
		}
		for record := range b.records {
			c := decodeRecord(record)
			r.NoteUndelivered(prefixOf(c), versionOf(c, b.taken), b.memory)
		}
	}
}

// versionOf returns the times of the lease, or of the end of a lease, in the change c. The age in c is relative to the time "taken".
func versionOf(c *ingestv1.Change, taken time.Time) loss.Version {
	six, four := c.GetUpsert(), c.GetUpsert4()
	age := cmp.Or(six.GetAgeMs(), four.GetAgeMs(), c.GetEnd().GetAgeMs(), c.GetEnd4().GetAgeMs())
	return loss.Version{
		Time:  taken.Add(-time.Duration(max(age, 0)) * time.Millisecond),
		Stamp: cmp.Or(six.GetStamp(), four.GetStamp()),
		Valid: cmp.Or(six.GetValid(), four.GetValid()),
	}
}
