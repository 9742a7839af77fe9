package loss

import (
	"net/netip"
	"time"
)

// When an epoch (a numbered series of batches) ends, the agent drops the unacknowledged batches. A cluster that was recovered may lack acknowledged batches
// too. The next resync repairs both cases, unless the server has lost those leases meanwhile. Only the agent can notice such a loss. A new Memory alone does
// not prove a loss, because Kea gets a new Memory at each restart or cleanup. So the Record remembers the undelivered leases, and checks whether the source
// sends them again.

// ageSlack is how much two readings of the same lease's time may differ. They differ because servers store whole seconds.
const ageSlack = 2 * time.Second

// Version has the times of a lease, or of its end.
type Version struct {
	Time  time.Time // the time of the transaction, or of the end
	Stamp uint32    // the same moment on the server's clock; 0 if unknown
	Valid uint32    // the valid lifetime in seconds; 0 for an end
}

func (v Version) isOlderThan(other Version) bool {
	if v.Stamp != 0 && other.Stamp != 0 { // prefer the stamps: unlike Time, they do not change when a clock is set
		return int32(v.Stamp-other.Stamp) < 0
	}
	return v.Time.Add(ageSlack).Before(other.Time)
}

// undelivered has the changes that earlier epochs have failed to deliver to the cluster, and that the source has not sent again.
type undelivered struct {
	leases map[netip.Prefix]undeliveredLease
	lost   bool // whether the cluster may lack a resync that reported a loss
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

// NoteUndeliveredLoss records that the cluster may lack a resync that had feed.Statement.Lost set.
func (r *Record) NoteUndeliveredLoss() { r.undelivered.lost = true }

// HasUndelivered reports whether any undelivered lease is recorded. If not, the caller can skip NoteSent.
func (r *Record) HasUndelivered() bool { return len(r.undelivered.leases) > 0 }

// NoteSent records that the version v of a lease was sent. If an undelivered lease has the same key, it is removed from the record. But the
// undelivered lease stays if v is older, for example because the server was restored from a backup.
func (r *Record) NoteSent(key netip.Prefix, v Version) {
	if !v.isOlderThan(r.undelivered.leases[key].Version) {
		delete(r.undelivered.leases, key)
	}
}

// DecideUndelivered reports whether a resync that ends now must report a loss. The result is true if an earlier report of a loss was not delivered. It is
// also true if the resync lacks an undelivered lease that has not expired and was sent with a different Memory. With the same Memory, a missing lease has
// simply ended.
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
