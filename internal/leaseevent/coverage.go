package leaseevent

import "github.com/leasehold/leasehold/fsm/binding"

// Exactness is how far apart, in milliseconds, two looks at a server may be without a gap between them.
const Exactness = 3000

// Reasons of a Proof that say nothing about the cause of a long gap, because they come at its end.
const (
	Interrupted = "an agent began to read its server anew" // leases may have come and gone unseen since the last proof, however recent it is
	Unfinished  = "the end of some of its leases is not known"
)

// Away is the reason for a gap if no proof has named one.
const Away = "an agent was away or gave no proof, or the cluster had no leader"

// Coverage works out the gaps of one source from its proofs. A proof says that the cluster had all leases of the source at one time, and
// nothing about leases that began and ended before. So only the time between two proofs that are close to each other is covered.
type Coverage struct {
	Proven      binding.Time // of the newest proof
	Interrupted bool         // whether the time since then is a gap, however short it is
}

// InGap reports whether the time since the newest proof is a gap.
func (c *Coverage) InGap(now binding.Time) bool { return c.Interrupted || now-c.Proven > Exactness }

// Advance takes a proof for the time complete, which the cluster has learned now. It reports whether that ends a gap, and when the gap began.
func (c *Coverage) Advance(complete, now binding.Time) (since binding.Time, endsGap bool) {
	if complete <= c.Proven {
		return 0, false
	}
	since, endsGap = c.Proven, c.InGap(now)
	*c = Coverage{Proven: complete}
	return since, endsGap
}
