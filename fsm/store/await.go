package store

import "github.com/leasehold/leasehold/fsm/binding"

// Await replaces the list of the sources whose feeders may still have renewals from an outage that ended at the time since. Leases of these
// sources are overdue when they run out, whatever the grace time is, and also if the source has no agent. Unknown numbers are ignored. It is
// used from format level 12 on.
func (s *Store) Await(index uint64, clock, since binding.Time, sources []uint16) {
	s.begin(index, clock)
	defer s.mu.Unlock()
	listed := map[uint16]binding.Time{}
	for _, number := range sources {
		listed[number] = since
	}
	for _, src := range s.sources {
		if src.proof.awaitedSince != 0 && listed[src.number] == 0 {
			src.proof.overdue.walkAgain()
		}
		src.proof.awaitedSince = listed[src.number]
	}
}

// Awaited returns what Store.Await has set. since is 0 if no source is awaited.
func (v *View) Awaited() (since binding.Time, sources []uint16) {
	for i := range v.resyncs {
		if src := &v.resyncs[i]; src.proof.awaitedSince != 0 {
			since, sources = src.proof.awaitedSince, append(sources, src.number)
		}
	}
	return since, sources
}

// AwaitsIPv6Since returns since when a source of IPv6 leases is awaited; 0 if none is.
func (v *View) AwaitsIPv6Since() binding.Time {
	for i := range v.resyncs {
		if src := &v.resyncs[i]; src.proof.awaitedSince != 0 && src.family == binding.IPv6 {
			return src.proof.awaitedSince
		}
	}
	return 0
}

// graceTime returns how long an overdue lease of the source is kept, in milliseconds. usual is the cluster's grace time.
func (src *source) graceTime(usual binding.Time) binding.Time {
	if src.proof.awaitedSince != 0 {
		return binding.Time(MaxGrace.Milliseconds())
	}
	return usual
}
