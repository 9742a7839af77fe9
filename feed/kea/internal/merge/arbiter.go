package merge

import (
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

const (
	recentFor   = time.Minute      // how long the report about an address is remembered
	MaxRecent   = 1 << 16          // the maximum number of addresses that are remembered
	maxContents = 16               // the maximum number of content hashes from the Journal that are remembered for one address and second
	clockStep   = 20               // in seconds; a push that is older than the last report by more than this means that Kea's clock was set back
	tieWithin   = time.Second      // the order of pushes that arrive within this time is unknown
	partnerLag  = 15 * time.Second // how long Kea may lack a lease that its HA partner has just given
)

// arbiter decides which report about an address is the newest. For a while it remembers the last report of each address that was pushed or
// changed. Kea's times are whole seconds, so they do not always decide:
//
//	push      the newer wins. In the same second the later arrival wins, and Kea is asked
//	change    wins in the Journal's order, as soon as the Journal has caught up with the pushes
//	snapshot  the newer wins. In the same second it wins if it was read after the push had arrived, because Kea stores before it pushes
type arbiter struct {
	roles       input.Roles
	lateUpdates bool // Kea has an HA partner, and may store a late update from the partner over a newer lease
	journalLive bool // the Journal has sent a change

	now       time.Time
	known     map[netip.Addr]*report
	order     []touch   // the queue for forgetting reports, oldest first
	forgotten time.Time // the latest arrival time of all forgotten reports
	resync    uint64    // the number of the open resync, or else of the last resync
	keepSince time.Time // reports since this time are kept while a resync is open; zero if no resync is open
	loaded    time.Time // when Kea had surely loaded its leases, or zero if unknown; Kea may have lost leases from before this time

	released map[netip.Addr]int64 // the last transaction of each lease whose release was pushed; kept until the Journal shows the lease's end
}

// report is the newest report about an address.
type report struct {
	row         record.Row // the lease; for an ended lease, only the address and the last transaction
	leased      bool
	content     uint64
	cltt        int64
	arrived     time.Time // when the report arrived; for a snapshot, when it was read
	conn        uint64    // the number of the connection that pushed the report; 0 if the report is not a push
	mixed       bool      // other connections or inputs have reported the same cltt
	fromJournal bool
	resync      uint64   // the number of the last resync in which the report was sent
	journaled   []uint64 // the hashes of the contents that the Journal has sent with this cltt
	touched     time.Time
}

// touch is an entry of the queue by which old reports are forgotten.
type touch struct {
	address netip.Addr
	touched time.Time
}

func newArbiter(roles input.Roles) arbiter {
	return arbiter{roles: roles, known: map[netip.Addr]*report{}, released: map[netip.Addr]int64{}}
}

// Decision says what to do with a row.
type Decision struct {
	Send    bool
	Ask     bool        // ask Kea for the lease
	Instead *record.Row // a newer lease to send in its place, because the open resync does not have it yet
	stale   bool        // the row may be older than a report that was forgotten
}

// DecidePush decides on a pushed row. late is the result of input.Push.IsLate.
func (a *arbiter) DecidePush(r *record.Row, arrived time.Time, conn uint64, late bool) Decision {
	last := a.known[r.Prefix.Addr()]
	if a.roles.Journal && r.State == record.StateReleased && (last == nil || last.leased || !last.fromJournal) {
		if len(a.released) == MaxRecent { // the Journal is not being read
			clear(a.released)
		}
		a.released[r.Prefix.Addr()] = r.Transaction()
	}
	d := Decision{Send: true}
	switch {
	case late && a.roles.Journal: // the Journal already had this change, and those after it
		d = Decision{Ask: last == nil && a.roles.Lister}
	case last == nil && !r.Leased() && a.journalLive: // an end has no time, so the client may have a newer lease. The Journal will show it
		d.Send = false
	case last == nil:
		d.Ask = late && a.roles.Lister
	default:
		d = a.comparePush(last, r, arrived, conn)
	}
	if d.Send {
		a.remember(r, arrived, conn, false)
	}
	return d
}

// comparePush decides on a pushed row whose address has an earlier report.
func (a *arbiter) comparePush(last *report, r *record.Row, arrived time.Time, conn uint64) Decision {
	cltt, content := r.Transaction(), record.ContentOf(r)
	askKea := !a.roles.Journal && a.roles.Lister // a Journal would resolve the doubt by itself
	switch {
	case cltt > last.cltt:
		return Decision{Send: true}
	case cltt < last.cltt:
		return Decision{Send: !a.roles.CanResync() && last.cltt-cltt > clockStep, Ask: askKea}
	case content == last.content:
		return Decision{Send: true, Ask: askKea && last.mixed} // this push makes the answer to an earlier question too old
	case a.roles.Journal:
		return Decision{Send: !slices.Contains(last.journaled, content)} // else the Journal is past it
	case last.conn == conn && !last.mixed:
		return Decision{Send: true}
	case askKea:
		return Decision{Send: true, Ask: true}
	case arrived.Sub(last.arrived) > tieWithin:
		return Decision{Send: true}
	}
	return Decision{Send: !r.Leased() || last.leased} // the end wins
}

// acceptChange reports whether to send a change of the Journal. offset is that of host.Host.
func (a *arbiter) acceptChange(r *record.Row, offset time.Duration) bool {
	a.journalLive = true
	a.markRelease(r)
	last := a.known[r.Prefix.Addr()]
	behind := last != nil && !last.fromJournal && r.Transaction() < last.cltt
	wasSetBack := behind && last.cltt > a.now.Add(offset).Unix()+1 // the clock: then every new change looks older
	if behind && !wasSetBack && (!a.lateUpdates || len(last.journaled) == 0) {
		return false
	}
	if last = a.remember(r, a.now, 0, true); len(last.journaled) < maxContents {
		last.journaled = append(last.journaled, last.content)
	}
	return true
}

// markRelease marks the Journal's deletion r as a release, if Kea has pushed a release of that lease. Kea before 3.0 writes the same line for a deletion
// and a release. The difference matters, because only a release also ends the HA partner's lease.
func (a *arbiter) markRelease(r *record.Row) {
	at, pushed := a.released[r.Prefix.Addr()]
	if !pushed || r.Transaction() < at || r.Transaction() == at && r.Leased() {
		return
	}
	delete(a.released, r.Prefix.Addr())
	if r.Transaction() == at && r.State == record.StateDefault {
		r.State = record.StateReleased
	}
}

// compareSnapshot decides whether to send a row of a snapshot. asked is when the snapshot was read.
func (a *arbiter) compareSnapshot(r *record.Row, asked time.Time, fromJournal bool) Decision {
	last := a.known[r.Prefix.Addr()]
	if last == nil {
		return Decision{Send: true, stale: !asked.After(a.forgotten)}
	}
	switch cltt := r.Transaction(); {
	case fromJournal && last.fromJournal:
	case cltt > last.cltt, a.lateUpdates && asked.After(last.arrived):
	case cltt == last.cltt && (record.ContentOf(r) == last.content || asked.After(last.arrived)):
	case a.claimForResync(last, a.loaded):
		// A lease from before Kea loaded its leases is not repeated. Kea has lost it, perhaps because it was given an old lease file. If it were
		// sent as Kea's, the next list without it would end it.
		return Decision{Instead: &last.row}
	default:
		return Decision{}
	}
	a.remember(r, record.Later(asked, last.arrived), 0, fromJournal) // a push that arrived later still counts
	return Decision{Send: true}
}

// claimForResync reports whether last is a lease that the open resync lacks, and that arrived at since or later. If so, it marks last as sent in this resync.
func (a *arbiter) claimForResync(last *report, since time.Time) bool {
	if !last.leased || last.resync == a.resync || last.arrived.Before(since) {
		return false
	}
	last.resync = a.resync
	return true
}

// AcceptFound reports whether to send a lease that Kea has returned for a key of a look. It remembers the lease, so that no older page replaces it.
func (a *arbiter) AcceptFound(r *record.Row, asked time.Time) bool {
	if last := a.known[r.Prefix.Addr()]; last != nil {
		if cltt := r.Transaction(); cltt < last.cltt && !a.lateUpdates || cltt <= last.cltt && !asked.After(last.arrived) {
			return false
		}
		asked = record.Later(asked, last.arrived)
	}
	a.remember(r, asked, 0, false)
	return true
}

// AcceptState reports whether to send what Kea had for an address at the time asked. r is nil if Kea had no lease.
func (a *arbiter) AcceptState(address netip.Addr, r *record.Row, asked time.Time) bool {
	switch last := a.known[address]; {
	case last != nil && !asked.After(last.arrived):
		return false // a newer report came meanwhile
	case r != nil:
		a.remember(r, asked, 0, false)
	case last != nil:
		last.row = record.Row{Prefix: last.row.Prefix, Kind: last.row.Kind, Expire: last.cltt}
		last.leased, last.content, last.arrived, last.conn, last.resync = false, record.ContentEnded, asked, 0, a.resync
	}
	return true
}

// IsNewest reports whether no other report has replaced r.
func (a *arbiter) IsNewest(r *record.Row) bool {
	last := a.known[r.Prefix.Addr()]
	return last == nil || (last.cltt == r.Transaction() && last.content == record.ContentOf(r))
}

// remember makes r the newest report about its address.
func (a *arbiter) remember(r *record.Row, arrived time.Time, conn uint64, fromJournal bool) *report {
	address := r.Prefix.Addr()
	last := a.known[address]
	if last == nil {
		last = new(report)
		a.known[address] = last
	}
	if cltt := r.Transaction(); cltt != last.cltt || last.touched.IsZero() {
		last.cltt, last.journaled, last.mixed = cltt, last.journaled[:0], false
	} else if last.conn != conn {
		last.mixed = true
	}
	last.content, last.leased, last.arrived, last.conn = record.ContentOf(r), r.Leased(), arrived, conn
	last.row, last.resync, last.fromJournal = record.Row{Prefix: r.Prefix, Kind: r.Kind, Expire: last.cltt}, a.resync, fromJournal
	if last.leased {
		last.row = *r
	}
	if !last.touched.Equal(a.now) {
		last.touched = a.now
		a.order = append(a.order, touch{address, a.now})
	}
	return last
}

// Advance sets the time of the next decisions, and forgets the reports that are too old or too many.
func (a *arbiter) Advance(now time.Time) {
	a.now = now
	for ; len(a.order) > 0; a.order = a.order[1:] {
		oldest := a.order[0]
		last := a.known[oldest.address]
		if last == nil || !last.touched.Equal(oldest.touched) {
			continue
		}
		needed := now.Sub(oldest.touched) < recentFor || (!a.keepSince.IsZero() && !oldest.touched.Before(a.keepSince))
		if needed && len(a.known) <= MaxRecent {
			return
		}
		delete(a.known, oldest.address)
		a.forgotten = record.Later(last.arrived, a.forgotten)
	}
}

// LeasesSince returns the remembered leases that arrived at the time since or later.
func (a *arbiter) LeasesSince(since time.Time) iter.Seq[*record.Row] {
	return func(yield func(*record.Row) bool) {
		for _, last := range a.known {
			if last.leased && !last.arrived.Before(since) && !yield(&last.row) {
				return
			}
		}
	}
}
