package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// Rules applies log entries to the leases. Only the store's writer may use it, with the store's lock held.
type Rules struct {
	*source.Context
	Table   *table.Table
	Sources *source.Set

	Level14    Decision      // decides until the log reaches format level 15
	Derived    *Derived      // decides from then on
	Patrol     source.Patrol // how far the patrol has come
	Reselected binding.Time  // when a changed link last made a link-address select other links
	relinked   bool          // whether the current log entry has changed links: see reviewAtOnce
}

// New returns the rules for a table of leases, and the sources that feed it. The caller sets Level14.
func New(leases *table.Table, sources *source.Set) *Rules {
	r := &Rules{Context: sources.Context, Table: leases, Sources: sources}
	r.Derived = &Derived{Rules: r, servers: sources.Servers()}
	return r
}

// Decision says which lease an address has, if reports differ. It has two implementations only while level 14 is the floor.
type Decision interface {
	ApplyLease(by *source.Reporter, b *binding.Binding, hint table.Hint) Outcome
	EndReported(by *source.Reporter, c *binding.Change) Outcome
	// Sweep continues the sweep of a source, and returns how much of limit it has used.
	Sweep(src *source.Source, limit int, c *Counts) int
	// Tidy does at most limit steps of the work that is due by the clock, and reports whether more is due.
	Tidy(limit int) (more bool)

	// SettleDue may end or keep a lease that is due. If it does neither, the lease counts as run out.
	SettleDue(key record.EntryKey, old *record.Entry) (isSettled, hasEnded bool)
	// IsDeleted reports whether a presumed lease must end. The store keeps such a lease only because a server may still have it.
	IsDeleted(e *record.Entry) bool
	// Expire is called for a lease that has run out, and is not overdue. It reports whether the lease has ended.
	Expire(key record.EntryKey) bool

	// MarkReplaced and EndReplaced say that a lease's client has got another lease: see ReplaceMissing.
	MarkReplaced(key record.EntryKey)
	EndReplaced(by *source.Reporter, key record.EntryKey)
}

func (r *Rules) decision() Decision {
	if r.Level.Facts {
		return r.Derived
	}
	return r.Level14
}

// SweepShare is how many entries a walk may read for each entry that a tick may change.
const SweepShare = 16

// Counts holds the results of one write to the store.
type Counts struct {
	Changed   uint64 // changes that took effect
	Unchanged uint64 // changes that were identical to the stored binding
	Ignored   uint64 // changes that were ignored, because the stored binding took precedence or did not match
	Swept     uint64 // bindings ended by a sweep after a resync or Forget
	Expired   uint64 // bindings whose valid lifetime had run out
	Pruned    uint64 // ended bindings removed from the history
}

// Add adds the counts in d to the counts in c.
func (c *Counts) Add(d Counts) {
	c.Changed += d.Changed
	c.Unchanged += d.Unchanged
	c.Ignored += d.Ignored
	c.Swept += d.Swept
	c.Expired += d.Expired
	c.Pruned += d.Pruned
}

// Outcome is the result of applying one change.
type Outcome uint8

// The values of Outcome: see Counts.
const (
	Changed Outcome = iota
	Unchanged
	Ignored
)

func (c *Counts) tally(o Outcome) {
	switch o {
	case Changed:
		c.Changed++
	case Unchanged:
		c.Unchanged++
	case Ignored:
		c.Ignored++
	}
}
