package source

import (
	"maps"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Comparison counts the stored bindings of a source that an agent's newest resync did not list. The counts are information for operators,
// and are not replicated. A node that restarts has no Comparison for an agent until that agent's next resync.
type Comparison struct {
	Agent   string
	Missing uint64       // bindings that the agent's server once had, and may have lost; the cluster keeps them until they expire
	Until   binding.Time // cluster time at which the last missing binding expires; 0 if any missing binding has an infinite lifetime
	Others  []Others     // bindings that only other agents have sent, sorted by agent
}

// Others is part of a Comparison. It counts the bindings that another agent of the same source has sent. The DHCP server of
// Comparison.Agent does not have these bindings.
type Others struct {
	Agent    string
	Bindings uint64
}

// comparison collects the counts for a Comparison during a sweep.
type comparison struct {
	agent string
	// Bindings that changed at or after this time are not counted. They may have arrived during the resync, or may not have reached the partner server
	// yet.
	before binding.Time
	by     [256]tally // the counts for each generation
	older  tally      // counts the bindings for which every server has only an older version than the cluster
}

type tally struct {
	bindings uint64
	until    binding.Time
}

// OnTheWay is how long a lease may take from the server that gave it to its partner, in milliseconds.
const OnTheWay = 5_000

func (c *comparison) add(src *Source, r record.Record, e record.Packed) {
	// A new binding is normally not counted, because it may still be on its way to this agent's server. But it is counted if that server has lost it.
	isLost := src.Lacks(e.Generation()) && src.resyncOf(e.Generation()).Agent == c.agent
	if record.ChangeTime(e.Change()) >= c.before && !isLost {
		return
	}
	x, reporters := &c.by[e.Generation()], r.OtherClaims(e)
	for y := range reporters.All { // this server's own report counts, whichever has sent the lease last
		if of := src.resyncOf(y.Generation); y.Source == src.Number && of != nil && of.Agent == c.agent {
			x = &c.by[y.Generation]
			if src.isHeldByNone(r.Unpack(e)) {
				x = &c.older
			}
		}
	}
	x.bindings++
	at, ends := binding.Expiry(e.Valid(), e.LastTransaction())
	if !ends {
		at = record.Never
	}
	x.until = max(x.until, at)
}

// isHeldByNone reports whether the servers have gone back to older versions of a lease.
func (src *Source) isHeldByNone(e record.Entry) bool {
	if e.Replaced { // it was deleted, or its client has another lease
		return false
	}
	owner := e.OwnerClaim()
	for x := range e.OtherClaims.All {
		if x.Source != src.Number || x.Expiry() > owner.Expiry()-2*record.ExpiryRounding { // dhcpd's copy is another version with the same end
			return false
		}
	}
	for _, x := range slices.Backward(src.resyncs) {
		if x.Agent == severalAgents {
			return x.gen == e.Generation // an operator's Forget accepts the loss, and begins a new shared generation
		}
	}
	return false
}

// compareAgain adds c to the running comparisons, in place of an earlier one of the same agent. It resets the counts of the others, because the
// sweep starts again and would count leases twice.
func (src *Source) compareAgain(c comparison) {
	again := []*comparison{&c}
	for _, old := range src.comparing {
		if old.agent != c.agent {
			again = append(again, &comparison{agent: old.agent, before: old.before})
		}
	}
	src.comparing = again
}

// compareAll turns the counts of the sweep that has just ended into a Comparison for each agent: how many leases its resync lacked, and whose.
func (src *Source) compareAll() {
	for _, c := range src.comparing {
		src.compare(c)
	}
	src.comparing = nil
}

func (src *Source) compare(c *comparison) {
	out := Comparison{Agent: c.agent, Missing: c.older.bindings, Until: c.older.until}
	others := map[string]uint64{}
	for gen := range c.by {
		x, of := &c.by[gen], src.resyncOf(uint8(gen))
		switch {
		case x.bindings == 0 || of == nil || of.Agent == severalAgents:
		case of.Agent != c.agent:
			others[of.Agent] += x.bindings
		case of.lost:
			out.Missing += x.bindings
			out.Until = max(out.Until, x.until)
		}
	}
	for _, agent := range slices.Sorted(maps.Keys(others)) {
		out.Others = append(out.Others, Others{agent, others[agent]})
	}
	if out.Until == record.Never {
		out.Until = 0
	}
	if src.Comparisons == nil {
		src.Comparisons = map[string]counted{}
	}
	src.Comparisons[c.agent] = counted{out, c.older.bindings}
	maps.DeleteFunc(src.Comparisons, func(agent string, _ counted) bool {
		return !slices.ContainsFunc(src.resyncs, func(st resync) bool { return st.Agent == agent })
	})
}

// CountKept counts a lease that the sweep keeps, for the comparisons that are under way.
func (src *Source) CountKept(rec record.Record, e record.Packed) {
	for _, c := range src.comparing {
		c.add(src, rec, e)
	}
}

// counted is the result of a finished sweep.
type counted struct {
	Comparison
	older uint64 // the part of Missing that the server has in an older version
}

// CurrentComparisons returns the comparisons of a source, sorted by agent. Missing leases that have come back since no longer count: a dhcpd that
// starts empty fetches them from its partner, without another resync.
func (s *Set) CurrentComparisons(src *Source) (all []Comparison) {
	for _, agent := range slices.Sorted(maps.Keys(src.Comparisons)) {
		c := src.Comparisons[agent]
		left := c.older
		for _, x := range src.resyncs {
			if x.lost && x.Agent == agent {
				left += uint64(src.LeasesByGeneration[x.gen])
			}
		}
		c.Missing = min(c.Missing, left)
		all = append(all, c.Comparison)
	}
	return all
}
