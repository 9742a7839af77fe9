// Package merge decides which report about a lease is the newest, which resync counts, and when a resync is due. It does no I/O and reads no
// clock: the sender passes in messages and times, and carries out the decisions.
package merge

import (
	"cmp"
	"iter"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// RepairPause is the shortest time between two resyncs for lost pushes. Anybody who reaches the listener can cause such a loss.
const RepairPause = 15 * time.Second

// Role names an input that makes resyncs.
type Role uint8

// The values of Role.
const (
	Nobody Role = iota
	Journal
	Lister
)

// Merge combines the inputs of one source. It is used by one goroutine.
type Merge struct {
	arbiter
	runState
	authority      Role   // the input whose resyncs end missing leases
	memory         uint64 // the feed.Statement.Memory of the latest resync that had a memory
	sql            bool   // Kea's leases are in an SQL database, which may lose the newest ones (input.Begin.SQL)
	mayBeBackup    bool   // the Journal may have been replaced since Kea's last complete list
	lostWhenRepair uint64 // the number of lost pushes when a resync was last requested for them
}

// runState is the part of a Merge that each run starts anew.
type runState struct {
	open             Role      // the input whose resync is open, or Nobody
	firstRead        time.Time // when the open resync first read from Kea
	mayBeStale       bool      // a row of the open resync may be older than a report that was forgotten
	journalGrew      bool      // the Journal has sent a change since the last scheduled resync
	lastRepairResync time.Time
	lastReread       time.Time // when ResyncForOlderLease last requested a resync
}

// New returns a Merge for inputs with the given roles. Beside a Lister, the Journal ends no missing lease: it may lack leases that Kea has, for
// example after Kea was killed during a compaction.
func New(roles input.Roles) *Merge {
	m := &Merge{arbiter: newArbiter(roles)}
	if roles.Lister {
		m.authority = Lister
	} else if roles.Journal {
		m.authority = Journal
	}
	return m
}

// BeginRun forgets the resync that an earlier run has left open.
func (m *Merge) BeginRun() { m.runState, m.keepSince = runState{}, time.Time{} }

// ForgetLeases forgets all reports.
func (m *Merge) ForgetLeases() { m.arbiter = newArbiter(m.roles) }

// Authority returns whose resyncs end missing leases.
func (m *Merge) Authority() Role { return m.authority }

// Open returns whose resync is open.
func (m *Merge) Open() Role { return m.open }

// ResyncNumber returns the number of the resync that is open, or was last.
func (m *Merge) ResyncNumber() uint64 { return m.resync }

// Memory returns the feed.Statement.Memory of the latest resync that had one.
func (m *Merge) Memory() uint64 { return m.memory }

// Pair is what is known about Kea's HA pair when a resync begins.
type Pair struct {
	Configured  bool   // Kea has a partner that serves clients too
	Informed    bool   // Kea gets the leases of that partner
	BothPush    bool   // both servers push to this agent
	SpareMemory uint64 // a memory that no resync has had
}

// Plan says what to send for an input.Begin.
type Plan struct {
	// NewMemory means that Kea may have started without its leases at the time Since. The leases that were sent since then must first be sent
	// again, in a resync of their own that never ends. Beside the earlier leases, they would seem to prove that Kea still has those.
	NewMemory bool
	Since     time.Time

	Begin  bool   // begin a resync in the cluster, with Memory
	Memory uint64 // see feed.Statement
	// CompareTimes means to begin a resync that never ends, with Memory. If the Journal may be an old backup, that is a spare one, so that the
	// cluster keeps the newer of two leases.
	CompareTimes bool

	from    Role
	partial bool
}

// PlanResync plans for the begin of a resync, and abandons an open resync of the same input. Call BeginResync next.
func (m *Merge) PlanResync(from Role, b *input.Begin, pair Pair) Plan {
	if m.open == from {
		m.AbandonResync()
	}
	p := Plan{from: from, partial: b.Partial, Memory: b.Memory, Since: b.Since}
	if !b.Partial && !pair.Informed && pair.BothPush {
		// This agent has also sent leases that only the HA partner has. They must not end because this agent's own Kea does not list them.
		p.Memory, p.Since = pair.SpareMemory, m.now
	}
	m.loaded, m.lateUpdates = record.Later(b.Loaded, m.loaded), pair.Configured && !b.SQL && !pair.BothPush
	m.sql = b.SQL
	if from != m.authority {
		p.CompareTimes, p.Memory = m.open == Nobody, pair.SpareMemory
		m.mayBeBackup = m.mayBeBackup || !b.Followed
		if !m.mayBeBackup && !pair.BothPush { // with another memory, the next list could not end the leases of this file
			p.Memory = cmp.Or(m.memory, p.Memory)
		}
		return p
	}
	p.NewMemory = p.Memory != m.memory && (p.Memory != 0 || !b.SQL)
	p.Begin = p.NewMemory || !b.Partial
	return p
}

// BeginResync begins a planned resync, and reports whether it is open now: a partial one never ends. Call it after the leases of Plan.NewMemory
// were sent, so that the next run sends them if this run ends before.
func (m *Merge) BeginResync(p Plan) (open bool) {
	if p.NewMemory {
		if m.memory = p.Memory; p.from == Journal {
			m.loaded = record.Later(p.Since, m.loaded) // Kea stores a lease before it pushes it, so one that the Journal lacks is lost
		}
	}
	if !p.Begin || p.partial {
		return false
	}
	m.resync++
	m.open, m.firstRead, m.mayBeStale, m.keepSince = p.from, m.now, false, m.now.Add(-partnerLag)
	return true
}

// AbandonResync gives up the open resync, if there is one. Its End will end no lease.
func (m *Merge) AbandonResync() { m.open, m.keepSince = Nobody, time.Time{} }

// AcceptChange reports whether to send a change of the Journal. offset is that of host.Host.
func (m *Merge) AcceptChange(r *record.Row, offset time.Duration) bool {
	m.journalGrew = true
	return m.acceptChange(r, offset)
}

// AcceptSnapshot reports whether to use a snapshot at all. While Kea's own list is read, that is newer than the Journal.
func (m *Merge) AcceptSnapshot(from Role, asked time.Time) bool {
	if m.open == from && asked.Before(m.firstRead) {
		m.firstRead = asked
	}
	return from != Journal || m.open != Lister
}

// DecideSnapshot decides on a row of an accepted snapshot.
func (m *Merge) DecideSnapshot(from Role, r *record.Row, asked time.Time) Decision {
	d := m.compareSnapshot(r, asked, from == Journal)
	m.mayBeStale = m.mayBeStale || d.stale && from == Lister
	if m.sql {
		d.Instead = nil // Kea may have lost the renewal. The known lease stays, but to repeat it would prove that Kea has it
	}
	return d
}

// DecideAnswer returns the lease or the end to send for an answer of Kea, or nil.
func (m *Merge) DecideAnswer(a input.Answer) *record.Row {
	newest := a.Transaction
	if last := m.known[a.Prefix.Addr()]; last != nil {
		newest = max(newest, last.cltt)
	}
	mayLack := a.Isolated || a.Cause == input.LatePush && m.sql // the lease may be the HA partner's, or Kea's database may have lost it
	if mayLack && (a.Row == nil || a.Row.Transaction() < newest) || !m.AcceptState(a.Prefix.Addr(), a.Row, a.Asked) {
		return nil
	}
	return cmp.Or(a.Row, &record.Row{Prefix: a.Prefix, Kind: a.Kind, Expire: newest})
}

// UnlistedLeases returns the leases that the open resync of an input lacks although Kea may have them. They must be sent before it ends.
//
// These are the leases that were pushed after Kea was first read. For a Lister they include those from shortly before, because Kea may get a lease
// from its HA partner later than the agent does, but none from before Kea loaded its leases: Kea may have lost these, so its answer would prove
// nothing. For the same reason there are none with an SQL database.
func (m *Merge) UnlistedLeases(from Role) iter.Seq[*record.Row] {
	return func(yield func(*record.Row) bool) {
		if m.open != from || m.sql {
			return
		}
		since := m.firstRead
		if from == Lister {
			since = record.Later(m.loaded, since.Add(-partnerLag))
		}
		for _, last := range m.known {
			if !(last.fromJournal && from == Journal) && m.claimForResync(last, since) && !yield(&last.row) {
				return
			}
		}
	}
}

// EndResync reports whether the End of an input ends the open resync, and whose resync is due next.
func (m *Merge) EndResync(from Role) (ended bool, next Role) {
	switch {
	case from != m.authority:
		return false, m.authority // the list completes a resync of the Journal
	case from != m.open:
		return false, Nobody
	case m.mayBeStale:
		next = from
	}
	m.AbandonResync()
	m.mayBeBackup = false
	return true, next
}

// ResyncOnSchedule returns whose resync is due when the resync interval has passed. A Lister without a Journal has its own schedule.
func (m *Merge) ResyncOnSchedule(paired bool) Role {
	// An idle Journal may be that of a stopped server of a pair. A resync would end its maintenance.
	mayBeStopped := paired && !m.journalGrew && !m.roles.Lister
	if m.journalGrew = false; !m.roles.Journal || mayBeStopped {
		return Nobody
	}
	return m.authority
}

// ResyncAfterLoss is given the number of lost pushes so far. isNew reports a loss that is to be handled now, and due whose resync repairs it: a
// Journal misses nothing. Else, if wait is above 0, call again after that time. Nothing is repaired while the cluster is stalled.
func (m *Merge) ResyncAfterLoss(now time.Time, lost uint64, stalled bool) (isNew bool, due Role, wait time.Duration) {
	if lost == m.lostWhenRepair || stalled {
		return false, Nobody, 0
	}
	if wait := RepairPause - now.Sub(m.lastRepairResync); wait > 0 {
		return false, Nobody, wait
	}
	if m.lastRepairResync, m.lostWhenRepair = now, lost; m.roles.Journal {
		return true, Nobody, 0
	}
	return true, m.authority, 0
}

// ResyncForOlderLease returns whose resync is due to find an input.OlderLease that Kea cannot be asked for. There is at most one a minute.
func (m *Merge) ResyncForOlderLease(now time.Time) Role {
	if now.Sub(m.lastReread) <= time.Minute {
		return Nobody
	}
	m.lastReread = now
	return m.authority
}
