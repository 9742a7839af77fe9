package loss

import (
	"net/netip"
	"time"
)

// When an epoch ends, its unacknowledged batches are dropped, and a recovered cluster may lack acknowledged ones too. The next resync repairs both
// cases, unless the server has lost those leases meanwhile. Only the agent can notice that. A new Memory alone does not show it, because Kea gets
// one at each restart or cleanup. So the Record compares the leases.

// ageSlack is by how much the times of one lease may differ, because servers count whole seconds.
const ageSlack = 2 * time.Second

// Version has the times of a lease, or of its end.
type Version struct {
	Time  time.Time // of the transaction, or of the end
	Stamp uint32    // the same by the server's clock; 0: unknown
	Valid uint32    // in seconds; 0 for an end
}

func (v Version) isOlderThan(other Version) bool {
	if v.Stamp != 0 && other.Stamp != 0 { // unlike an age, it stays the same when a clock is set
		return int32(v.Stamp-other.Stamp) < 0
	}
	return v.Time.Add(ageSlack).Before(other.Time)
}

// undelivered is what earlier epochs have not brought into the cluster, and the source has not sent again.
type undelivered struct {
	leases map[netip.Prefix]undeliveredLease
	lost   bool // a resync that said Lost
}

type undeliveredLease struct {
	Version
	memory uint64
}

// NoteUndelivered records a change that the cluster may lack, and the Memory under which the change was sent. Call it in the order of the changes.
func (r *Record) NoteUndelivered(key netip.Prefix, v Version, memory uint64) {
	r.NoteSent(key, v)
	if _, hasNewer := r.undelivered.leases[key]; v.Valid == 0 || hasNewer {
		return
	}
	if r.undelivered.leases == nil {
		r.undelivered.leases = map[netip.Prefix]undeliveredLease{}
	}
	r.undelivered.leases[key] = undeliveredLease{v, memory}
}

// NoteUndeliveredLoss notes that the cluster may lack a resync that said Lost.
func (r *Record) NoteUndeliveredLoss() { r.undelivered.lost = true }

// HasUndelivered reports whether NoteSent has anything to do.
func (r *Record) HasUndelivered() bool { return len(r.undelivered.leases) > 0 }

// NoteSent drops the undelivered lease that v repeats, replaces or ends. An older version, as from a backup, drops nothing.
func (r *Record) NoteSent(key netip.Prefix, v Version) {
	if !v.isOlderThan(r.undelivered.leases[key].Version) {
		delete(r.undelivered.leases, key)
	}
}

// DecideUndelivered reports whether a resync with this Memory, which ends now, must say Lost. A lease that is missing with the same Memory has
// ended.
func (r *Record) DecideUndelivered(memory uint64, now time.Time) bool {
	lost := r.undelivered.lost
	for _, l := range r.undelivered.leases {
		runs := now.Sub(l.Time)+ageSlack < time.Duration(l.Valid)*time.Second
		if runs && l.memory != memory {
			lost = true
		}
	}
	if lost {
		r.logLoss("the server lacks leases that the cluster has lost or never got")
	}
	return lost
}

// ForgetUndelivered clears the record of undelivered leases and losses. Call it after the end of a resync has been queued for sending.
func (r *Record) ForgetUndelivered() { r.undelivered = undelivered{} }
