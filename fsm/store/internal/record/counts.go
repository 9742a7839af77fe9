package record

// Counts counts the active leases of one source. The table keeps it up to date, and the source reads it.
type Counts struct {
	Leases             uint64       // the leases that it owns
	Extended           uint64       // of these, the extended and the presumed ones
	Overdue            uint64       // of these, the overdue ones
	OverdueElsewhere   uint64       // overdue leases of other sources to which it has the first other claim
	LeasesByGeneration *[256]uint32 // its leases and its claims, by generation
}

// NewCounts returns the counts of a source without leases.
func NewCounts() Counts { return Counts{LeasesByGeneration: new([256]uint32)} }

// Add adds other counts to c.
func (c *Counts) Add(other *Counts) {
	c.Leases += other.Leases
	c.Extended += other.Extended
	c.Overdue += other.Overdue
	c.OverdueElsewhere += other.OverdueElsewhere
	for gen, n := range other.LeasesByGeneration {
		c.LeasesByGeneration[gen] += n
	}
}

// Ledger has the counts of all sources, in the order of their numbers.
type Ledger []*Counts

// Of returns the counts of the source with this number.
func (l Ledger) Of(number uint16) *Counts { return l[number-1] }
