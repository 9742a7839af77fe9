package source

import (
	"cmp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// No cluster at the newest format level uses this file. It has rules of old levels, and the steps from one level to the next.

// BeginSessions takes the sources over from format level 5. A running resync is cancelled, and a running sweep continues by the old rule.
func (s *Set) BeginSessions() {
	for _, src := range s.All {
		src.Resyncing = false
		if !src.Sweeping {
			continue
		}
		src.sweepRules = new([256]sweepRule)
		for gen := range src.sweepRules {
			src.sweepRules[gen].all = uint8(gen) != src.DefaultGeneration
		}
	}
}

// MergeOldResyncs replaces all but the newest resyncs by one, at format level 6. The caller moves the leases of the old generations into it.
func (src *Source) MergeOldResyncs() (old [256]bool, into uint8) {
	src.resyncs = slices.Clone(src.resyncs[len(src.resyncs)-min(len(src.resyncs), maxMerged):])
	for gen := range old {
		old[gen] = uint8(gen) != src.DefaultGeneration && src.resyncOf(uint8(gen)) == nil
	}
	into = uint8(slices.Index(old[:], true))
	src.resetGeneration(into) // what a running sweep or resync has found out about this generation does not hold for the merged leases
	src.resyncs = slices.Insert(src.resyncs, 0, resync{ResyncBegin: ResyncBegin{Agent: severalAgents}, gen: into})
	return old, into
}

// judgeTrust updates the trust in a source at the end of its resync st. It is called after setSweepRules.
func (s *Set) judgeTrust(src *Source, st *resync, end ResyncEnd) {
	t := &src.Trust
	switch {
	case st.Once:
		t.Vouched = record.Never
		if st.All {
			t.LostUntil = 0
		}
	case t.Vouched != 0 && t.Vouched <= st.began && s.mayHaveLost(src, st, end):
		t.LostUntil = s.Clock.Add(time.Duration(t.longest) * time.Second)
	}
}

// mayHaveLost reports whether a server may have lost its leases while its agent was not running. Then neither the server nor the cluster knows the
// leases of that time.
//
// It returns false if the resync st lists the whole source, or shows that the old data has survived. Any of these shows that: the same session or
// Memory as before, a repeated lease, or data that is older than the last vouch. If the age of the data is unknown, it returns true only if leases
// are missing.
func (s *Set) mayHaveLost(src *Source, st *resync, end ResyncEnd) bool {
	if st.All || src.Trust.recalled {
		return false
	}
	missing := false
	for i := range src.resyncs {
		switch x := &src.resyncs[i]; {
		case x.began < src.Trust.Vouched && (x.Epoch == st.Epoch || x.Memory == st.Memory && st.Memory != 0): // a later resync may have been aborted
			return false
		case x.lost && src.LeasesByGeneration[x.gen] > 0:
			missing = true
		}
	}
	if end.Dated {
		return s.Clock.Add(-time.Duration(end.DataAge)*time.Second) > src.Trust.Vouched
	}
	return missing
}

// BeginProofs takes the sources over from the format level before. Of their agents it knows only the one that made the newest resync: the
// other names may be those of machines that are gone. An agent that still runs becomes known by its first proof.
func (s *Set) BeginProofs() {
	s.Grace = binding.Time(formerGrace.Milliseconds())
	for _, src := range s.All {
		c, forgotten := &src.Proof, !s.HasFamily(src) && src.Trust.Vouched == 0 && !src.Resyncing
		for _, st := range slices.SortedStableFunc(slices.Values(src.resyncs), func(x, y resync) int { return cmp.Compare(x.began, y.began) }) {
			switch {
			case forgotten || st.Agent == severalAgents:
			case st.Once:
				c.agents, c.resynced, c.Pushed = nil, true, st.All
			case !isCommandEpoch(st.Epoch):
				c.agents = nil
				s.expect(src, &st.ResyncBegin)
			}
		}
	}
}

// IsLateUpdate reports whether a server of a pair reports an older version of the active lease old. After a cut line, Kea
// stores a late update from its partner over a newer lease. The client still uses the newer one. It is used below format level 13.
func (by *Reporter) IsLateUpdate(old *record.Entry, at binding.Time) bool {
	return by.IsOfPair() && !old.Ended() && at <= old.LastTransaction-record.HalfSecond
}
