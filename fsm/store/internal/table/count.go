package table

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// sums counts entries.
type sums struct {
	Active    uint64
	Ended     uint64
	temporary uint64      // entries of kind TA, in force or ended
	Delegated [129]uint64 // delegated prefixes in force, by length

	Facts [copies.Concerns]uint64 // the number of addresses that have stored facts, for each copies.Concern
}

// count adds an entry to the sums, the census and the counts of its sources. uncount undoes that.
func (t *Table) count(place uint64, e *record.Entry) {
	if e.Kind == binding.TA {
		t.Sums.temporary++
	}
	t.census.enter(t.places, record.LinkOf(place), e)
	if e.Ended() {
		t.Sums.Ended++
		return
	}
	t.Sums.Active++
	if e.Kind == binding.PD {
		t.Sums.Delegated[e.Bits]++
	}
	t.counts.Of(e.Source).Leases++
	t.countInSources(e, 1)
}

// countInSources counts an active lease for its owner, and for the sources with a claim to it. n is 1 to add it, and -1 to remove it.
func (t *Table) countInSources(e *record.Entry, n int32) {
	c := t.counts.Of(e.Source)
	c.LeasesByGeneration[e.Generation] += uint32(n)
	switch e.Reprieve() {
	case record.Presumed, record.Extended:
		c.Extended += uint64(n)
	case record.RanOut:
		c.Overdue += uint64(n)
		if e.HasOtherClaims() && e.OtherClaims.Source != e.Source {
			t.counts.Of(e.OtherClaims.Source).OverdueElsewhere += uint64(n)
		}
	}
	t.countClaims(&e.OtherClaims, n)
}

func (t *Table) countClaims(reporters *record.Claim, n int32) {
	for x := range reporters.All {
		t.counts.Of(x.Source).LeasesByGeneration[x.Generation] += uint32(n)
	}
}

func (t *Table) uncount(place uint64, e *record.Entry) {
	if e.Kind == binding.TA {
		t.Sums.temporary--
	}
	t.census.leave(t.places, record.LinkOf(place), e)
	if e.Ended() {
		t.Sums.Ended--
		return
	}
	t.Sums.Active--
	if e.Kind == binding.PD {
		t.Sums.Delegated[e.Bits]--
	}
	t.counts.Of(e.Source).Leases--
	t.countInSources(e, -1)
}
