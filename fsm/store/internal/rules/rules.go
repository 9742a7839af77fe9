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
	table   *table.Table
	sources *source.Set

	Patrol     source.Patrol               // how far the patrol has come
	Disputes   disputes                    // for operators; no rule reads them
	deletions  map[record.Address]deletion // likewise
	Reselected binding.Time                // when a changed link last made a link-address select other links
	relinked   bool                        // whether the current log entry has changed links: see reviewAtOnce

	options []byte                                        // buffer for the options of an IPv4 lease that keeps its option 82
	further [record.MaxAgents * record.FurtherOctets]byte // buffer for the claims to one lease
	marked  [record.MaxAgents * record.FurtherOctets]byte // a second one, for markHolders
}

// New returns the rules for a table of leases, and the sources that feed it.
func New(leases *table.Table, sources *source.Set) *Rules {
	return &Rules{Context: sources.Context, table: leases, sources: sources, Disputes: disputes{limit: maxDisputes},
		deletions: map[record.Address]deletion{}}
}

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

// outcome is the result of applying one change.
type outcome uint8

const (
	changed outcome = iota
	unchanged
	ignored
)

func (c *Counts) tally(o outcome) {
	switch o {
	case changed:
		c.Changed++
	case unchanged:
		c.Unchanged++
	case ignored:
		c.Ignored++
	}
}
