package feed

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// When an epoch ends, its unacknowledged batches are dropped, and a recovered cluster may lack acknowledged ones too. The next resync makes up
// for both, unless the server has lost those leases meanwhile. Only the agent can notice that. A new Memory alone does not show it, because Kea
// gets one at each restart or cleanup. So the agent compares the leases.

const (
	// maxHistory is the memory size of the acknowledged batches that a window keeps, in octets. A server loses its newest leases first.
	maxHistory = 512 << 10
	// ageSlack is by how much the times of one lease may differ, because servers count whole seconds.
	ageSlack = 2 * time.Second
)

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

// listUndelivered returns the batches that the cluster may lack, in order. No session may be running.
func (w *window) listUndelivered() []*batch {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.release()
	h := &w.history
	return slices.Concat(h.batches[len(h.batches)-h.lacking:], w.pending)
}

// undelivered is what earlier epochs have not brought into the cluster, and the source has not sent again. The zero value is ready.
type undelivered struct {
	leases map[netip.Prefix]undeliveredLease
	lost   bool // a resync that said Statement.Lost
}

type undeliveredLease struct {
	transaction  time.Time
	stamp, valid uint32
	memory       uint64
}

// add takes the batches of an epoch that has ended.
func (u *undelivered) add(batches []*batch) {
	if u.leases == nil {
		u.leases = map[netip.Prefix]undeliveredLease{}
	}
	for _, b := range batches {
		u.lost = u.lost || b.lost
		if b.content != changes {
			continue
		}
		for record := range b.records {
			c := decodeRecord(record)
			u.settle(c, b.taken)
			valid := cmp.Or(c.GetUpsert().GetValid(), c.GetUpsert4().GetValid())
			if _, hasNewer := u.leases[prefixOf(c)]; valid > 0 && !hasNewer {
				u.leases[prefixOf(c)] = undeliveredLease{timeOf(c, b.taken), stampOf(c), valid, b.memory}
			}
		}
	}
}

// settle drops the lease that c repeats, replaces or ends. An older change, as from a backup, drops nothing. The age of c counts from taken.
func (u *undelivered) settle(c *ingestv1.Change, taken time.Time) {
	if len(u.leases) == 0 {
		return
	}
	key := prefixOf(c)
	l := u.leases[key]
	isOlder := timeOf(c, taken).Add(ageSlack).Before(l.transaction)
	if stamp := stampOf(c); stamp != 0 && l.stamp != 0 { // unlike an age, it stays the same when a clock is set
		isOlder = int32(stamp-l.stamp) < 0
	}
	if !isOlder {
		delete(u.leases, key)
	}
}

// showsLoss reports whether the resync st, which ends now, must say Lost. A lease that is missing with the same Memory has ended.
func (u *undelivered) showsLoss(st Statement, now time.Time) bool {
	if st.All {
		return false
	}
	for _, l := range u.leases {
		runs := now.Sub(l.transaction)+ageSlack < time.Duration(l.valid)*time.Second
		if runs && l.memory != st.Memory {
			return true
		}
	}
	return u.lost
}

func stampOf(c *ingestv1.Change) uint32 {
	return cmp.Or(c.GetUpsert().GetStamp(), c.GetUpsert4().GetStamp())
}

// timeOf returns the time of a lease's transaction, or of its end.
func timeOf(c *ingestv1.Change, taken time.Time) time.Time {
	age := cmp.Or(c.GetUpsert().GetAgeMs(), c.GetUpsert4().GetAgeMs(), c.GetEnd().GetAgeMs(), c.GetEnd4().GetAgeMs())
	return taken.Add(-time.Duration(max(age, 0)) * time.Millisecond)
}
