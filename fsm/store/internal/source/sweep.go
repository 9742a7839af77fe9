package source

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// sweepRule says what a sweep does with the bindings of one generation.
type sweepRule struct {
	all    bool    // all bindings end
	forget bool    // they end at an operator's request
	merge  bool    // bindings that stay move to the generation of several agents: see MakeRoom
	proof  repeats // if all is false, a binding ends only if proof.covers returns true
	now    uint32  // the server's clock, as in a stamp: see noteClock. 0 if unknown
}

// ends reports whether the sweep ends a binding with this stamp and valid lifetime. It keeps a binding that has expired by the server's clock,
// because that clock may have been set forward. Such a binding expires by cluster time.
func (x *sweepRule) ends(stamp, valid uint32) bool {
	return !hasExpiredBy(x.now, stamp, valid) && (x.all || x.proof.covers(stamp))
}

// setSweepRules decides, at the end of the resync st, about the bindings that existed at its begin and were not reported since. The first matching
// rule applies. If the binding was reported last
//
//	by anybody, and st lists everything (All)         it ends
//	with the same Memory as st                        it ends: the server had it, and has lost nothing since
//	by another agent, or perhaps by one               it stays: this server may never have had it
//	by this agent, and st has a Memory                it stays, and counts as missing: the server may have lost it
//	by this agent, and st has no Memory               it ends if st repeats, unchanged, a binding that was reported together with it and is as new or
//	                                                  newer; otherwise it stays, and counts as missing
//
// A binding that stays is kept until it expires, its end is reported, its client gets another lease, or another client gets its address. A
// binding that has expired by the server's clock (now) also stays, unless st lists everything.
func (s *Set) setSweepRules(src *Source, st *resync, now uint32) {
	src.EnsureSweepRules()
	for gen, n := range src.LeasesByGeneration {
		of, x, seen := src.resyncOf(uint8(gen)), &src.sweepRules[gen], st.repeated[gen]
		switch {
		case n == 0 || !seen.existedBefore: // the generation is empty, belongs to this resync, or was reported after its begin
		case st.All:
			*x = sweepRule{all: true}
		case of != nil && of.Memory == st.Memory && st.Memory != 0 && !of.lost:
			reached := now
			if of.Epoch != st.Epoch {
				reached = furthestUnseen(st, int(n), now)
			}
			if latest := s.noteClock(of, reached); !x.all {
				*x = sweepRule{all: true, now: latest}
			}
		case of != nil && of.isOfOtherAgent(st.Agent), of == nil && slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.isOfOtherAgent(st.Agent) }):
		default:
			if latest := s.noteClock(of, now); seen.any && st.Memory == 0 && !x.all {
				seen.firstExpiry = 0 // a snapshot of the rule has no room for it
				*x = sweepRule{proof: seen, now: latest}
			}
			if of != nil && !of.Open && of.Agent == st.Agent {
				of.lost = true
			}
		}
	}
}

// EnsureSweepRules gives the source rules for a sweep, if it has none. They end no lease yet.
func (src *Source) EnsureSweepRules() {
	if src.sweepRules == nil {
		src.sweepRules = new([256]sweepRule)
	}
}

// beginSweep begins a sweep, or restarts the one that is under way. That alone ends no lease.
func (src *Source) beginSweep() {
	src.Sweeping, src.Swept = true, record.EntryKey{}
	src.EnsureSweepRules()
}

// EndSweep is called when the sweep has passed the last lease.
func (src *Source) EndSweep() {
	src.Sweeping, src.Swept, src.sweepRules, src.Proof.suspicion = false, record.EntryKey{}, nil, suspicion{}
	src.forgets = nil
	src.compareAll()
}

// IsForgotten reports whether the sweep ends a generation at an operator's request.
func (src *Source) IsForgotten(gen uint8) bool {
	return src.sweepRules != nil && src.sweepRules[gen].forget
}

// StateAfterSweep returns the state that the running sweep gives an active binding: Swept, Expired, or Active. A lease that its server may only
// have lost expires if something else shows that it has ended: see Entry.Replaced.
func (src *Source) StateAfterSweep(gen uint8, stamp, valid uint32, replaced bool) binding.State {
	switch {
	case src.sweepEnds(gen, stamp, valid):
		return binding.Swept
	case replaced && src.Lacks(gen) && !src.LostByClock(gen, stamp, valid):
		return binding.Expired
	}
	return binding.Active
}

// sweepEnds reports whether the sweep under way ends an active binding that has the generation, stamp and lifetime.
func (src *Source) sweepEnds(gen uint8, stamp, valid uint32) bool {
	if src.sweepRules == nil {
		return gen != src.DefaultGeneration
	}
	return src.sweepRules[gen].ends(stamp, valid)
}

// Relabels reports whether the sweep under way may have to call Relabel for an active binding.
func (src *Source) Relabels(r record.Record, e record.Packed) bool {
	if src.sweepRules == nil {
		return false
	}
	reporters := r.OtherClaims(e)
	for x := range reporters.All {
		if x.Source == src.Number && (src.sweepRules[x.Generation].merge || src.sweepEnds(x.Generation, e.Stamp(), e.Valid())) {
			return true
		}
	}
	return e.Source() == src.Number && src.sweepRules[e.Generation()].merge
}

// Merges reports whether the running sweep moves the leases of the generation gen to the shared generation (see SharedGeneration).
func (src *Source) Merges(gen uint8) bool { return src.sweepRules != nil && src.sweepRules[gen].merge }

// Removes reports whether the running sweep removes the fact x of this source. The reason for a removal is an operator's Forget request, or a resync that
// lists all leases of the source.
func (src *Source) Removes(x *copies.Fact) bool {
	if x.IsListed && src.IsForgotten(x.Generation) {
		return true
	}
	if x.Use == copies.Gone && !x.Held { // keep this fact: its only purpose is to end other servers' copies of the lease
		return false
	}
	isInDoubt := !x.Held || (x.Conflict != 0 && !x.Server.Runs) // no future report will show whether this lease is still in use
	return slices.ContainsFunc(src.forgets, func(f pendingForget) bool {
		// After an agent is forgotten, its facts have no agent name. Such a fact matches each Forget request that names an unknown agent.
		isOfAgent := f.agent == "" || f.agent == x.Server.Agent || (x.Server.Agent == "" && src.Proof.agent(f.agent) == nil)
		return x.Seen <= f.at && isOfAgent && (isInDoubt || (!f.missing && !x.IsListed))
	})
}

// Relabel updates a binding that survives the sweep. It merges old generations, and removes the source's claims that the sweep ends.
func (src *Source) Relabel(e *record.Entry) {
	if e.Source == src.Number && src.sweepRules[e.Generation].merge {
		e.Generation = src.SharedGeneration()
	}
	var left record.Claim
	for x := range e.OtherClaims.All {
		switch {
		case x.Source != src.Number:
		case src.sweepEnds(x.Generation, e.Stamp, e.Valid):
			continue
		case src.sweepRules[x.Generation].merge:
			x.Generation = src.SharedGeneration()
		}
		left.Add(x, e.Source)
	}
	e.OtherClaims = left
}
