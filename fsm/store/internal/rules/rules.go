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

	Level14    Decision      // the Decision that is used below format level 15
	Derived    *Derived      // the Decision that is used from format level 15 on
	Patrol     source.Patrol // the position of the patrol's walk over all leases (see patrol.go)
	Reselected binding.Time  // the last time at which a change of links made some link-address select other links
	relinked   bool          // the current log entry has changed links, so reviewAtOnce must run a step of the review
}

// New returns the rules for a table of leases and the sources that report them. The caller must set the field Level14.
func New(leases *table.Table, sources *source.Set) *Rules {
	r := &Rules{Context: sources.Context, Table: leases, Sources: sources}
	r.Derived = &Derived{Rules: r, servers: sources.Servers()}
	return r
}

// Decision decides which lease an address has when reports disagree. There is one implementation for format level 14, and one for level 15. The interface is
// needed only as long as level 14 is supported.
type Decision interface {
	ApplyLease(by *source.Reporter, b *binding.Binding, hint table.Hint) Outcome
	EndReported(by *source.Reporter, c *binding.Change) Outcome
	// Sweep continues the sweep of a source, and returns how much of limit it has used.
	Sweep(src *source.Source, limit int, c *Counts) int
	// Tidy removes the Decision's own records that are no longer needed, in at most limit steps. It reports whether more such work is due.
	Tidy(limit int) (more bool)

	// SettleDue may end or keep an active lease that is due for a check. If SettleDue does either, isSettled is true. Otherwise the caller treats the lease as
	// run out.
	SettleDue(key record.EntryKey, old *record.Entry) (isSettled, hasEnded bool)
	// IsDeleted reports whether e is a presumed lease that must end. A presumed lease was deleted at one server, and is kept only because the partner may
	// still have it.
	IsDeleted(e *record.Entry) bool
	// Expire handles a lease that has run out and is not kept as overdue. Expire reports whether the lease has ended.
	Expire(key record.EntryKey) bool

	// MarkReplaced and EndReplaced are called by ReplaceMissing when the client of a lease has got another lease in its place. MarkReplaced marks the old
	// lease, so that it ends if the running resync does not list it. EndReplaced ends an old lease that is already missing.
	MarkReplaced(key record.EntryKey)
	EndReplaced(by *source.Reporter, key record.EntryKey)
}

func (r *Rules) decision() Decision {
	if r.Level.Facts {
		return r.Derived
	}
	return r.Level14
}

// SweepShare limits the reading in a tick. For each entry that the tick may change, a walk over the leases may read SweepShare entries.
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

// These are the values of Outcome. Each has the same meaning as the field of Counts with the same name.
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
