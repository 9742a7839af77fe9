package source

import "github.com/leasehold/leasehold/fsm/binding"

// Await replaces the list of the sources whose feeders may still have renewals from an outage that ended at the time since.
// See store.Store.Await for details.
func (s *Set) Await(since binding.Time, sources []uint16) {
	listed := map[uint16]binding.Time{}
	for _, number := range sources {
		listed[number] = since
	}
	for _, src := range s.All {
		if src.Proof.awaitedSince != 0 && listed[src.Number] == 0 {
			src.walkAgain()
		}
		c := &src.Proof
		c.awaitedSince = listed[src.Number]
		// The grace time may have passed only because the nodes have started with wrong clocks.
		if s.Grace > 0 && c.expected() && c.awaitedSince >= max(c.complete, c.graceBegan)+s.Grace {
			c.graceBegan = c.awaitedSince
		}
	}
}

// Awaited returns what Set.Await has set.
// See store.View.Awaited for details.
func (v *View) Awaited() (since binding.Time, sources []uint16) {
	for i := range v.sources {
		if src := &v.sources[i]; src.Proof.awaitedSince != 0 {
			since, sources = src.Proof.awaitedSince, append(sources, src.Number)
		}
	}
	return since, sources
}

// AwaitsIPv6Since returns since when a source of IPv6 leases is awaited; 0 if none is.
func (v *View) AwaitsIPv6Since() binding.Time {
	for i := range v.sources {
		if src := &v.sources[i]; src.Proof.awaitedSince != 0 && src.Family == binding.IPv6 {
			return src.Proof.awaitedSince
		}
	}
	return 0
}

// GraceEnd returns until when an overdue lease of the source is kept. grace is the cluster's grace time, in milliseconds.
func (src *Source) GraceEnd(expiry, grace binding.Time) binding.Time {
	if src.Proof.awaitedSince != 0 {
		grace = max(grace, binding.Time(MaxGrace.Milliseconds()))
	}
	return max(expiry, src.Proof.graceBegan) + grace
}
