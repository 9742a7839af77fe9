package store

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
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
	agent  string
	before binding.Time // newer bindings are not counted: they may have come during the resync, or not yet have reached the partner server
	by     [256]struct {
		bindings uint64
		until    binding.Time
	}
}

// onTheWay is how long a lease may take from the server that gave it to its partner, in milliseconds.
const onTheWay = 5_000

func (c *comparison) add(src *source, r record, e packed) {
	if markTime(e.mark()) >= c.before {
		return
	}
	x, reporters := &c.by[e.gen()], r.second(e)
	for y := range reporters.all { // this server's own report counts, whichever has sent the lease last
		if of := src.of(y.gen); y.source == src.number && of != nil && of.Agent == c.agent {
			x = &c.by[y.gen]
		}
	}
	x.bindings++
	at, ends := binding.Expiry(e.valid(), e.lt())
	if !ends {
		at = never
	}
	x.until = max(x.until, at)
}

// compareAgain begins a comparison. It also restarts those whose sweep has not ended, because a new sweep begins now.
func (src *source) compareAgain(c comparison) {
	again := []*comparison{&c}
	for _, old := range src.compared {
		if old.agent != c.agent {
			again = append(again, &comparison{agent: old.agent, before: old.before})
		}
	}
	src.compared = again
}

// compareAll stores the comparisons of the sweep that has just ended.
func (src *source) compareAll() {
	for _, c := range src.compared {
		src.compare(c)
	}
	src.compared = nil
}

func (src *source) compare(c *comparison) {
	out := Comparison{Agent: c.agent}
	others := map[string]uint64{}
	for gen := range c.by {
		x, of := &c.by[gen], src.of(uint8(gen))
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
	if out.Until == never {
		out.Until = 0
	}
	if src.agents == nil {
		src.agents = map[string]Comparison{}
	}
	src.agents[c.agent] = out
	maps.DeleteFunc(src.agents, func(agent string, _ Comparison) bool {
		return !slices.ContainsFunc(src.statements, func(st statement) bool { return st.Agent == agent })
	})
}

// Comparisons returns the Comparison of each agent of the source, sorted by agent. It may be called from any goroutine.
func (s *Store) Comparisons(source string) []Comparison {
	s.mu.Lock()
	defer s.mu.Unlock()
	src := s.byName[source]
	if src == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(src.agents), func(a, b Comparison) int { return cmp.Compare(a.Agent, b.Agent) })
}

// Overdue counts, for each source, the expired bindings that Maintain has not ended yet. The first argument is the cut-off time: bindings
// that expire later are not counted. Overdue reads only the pages that have pending work.
//
// Overdue skips the bindings of clients that seem to have left the network. The callback renewed returns the time up to which the cluster
// has received a source's renewals. A client seems to have left if it had not renewed by that time, although 80 % of the valid lifetime had
// elapsed (RFC 8415 section 14.2).
//
// The second argument sets an exception: a binding that expired at or before that time is never skipped. An earlier leader had kept such a
// binding, because that leader was also waiting for renewals.
func (v *View) Overdue(by, left binding.Time, renewed func(source string) binding.Time) map[string]uint64 {
	bySource, from := map[uint16]uint64{}, map[uint16]binding.Time{}
	v.clients.root.overdue(v.clients.height, by, v.history, func(e packed) {
		number := e.source()
		at, ok := from[number]
		if !ok {
			at = renewed(v.SourceName(number))
			from[number] = at
		}
		renews := e.lt().Add(time.Duration(e.valid()) * time.Second / 5 * 4)
		if (renews > at || e.due(v.history) <= left) && markTime(e.mark()) <= by {
			bySource[number]++
		}
	})
	out := make(map[string]uint64, len(bySource))
	for number, n := range bySource {
		out[v.SourceName(number)] += n
	}
	return out
}

// Stating reports whether the source's session with this epoch has a resync in progress. The argument within is an age limit: a resync that
// began longer ago does not count, because a resync may never end. Below format level 6, the store knows neither the session nor the start
// time of a resync, so any unfinished resync of the source counts.
func (v *View) Stating(name string, epoch uint64, within time.Duration) bool {
	i := slices.IndexFunc(v.resyncs, func(x source) bool { return x.name == name })
	if i < 0 {
		return false
	}
	src := &v.resyncs[i]
	st := src.newest(epoch)
	return st != nil && st.open && v.clock.Sub(st.began) < within || len(src.statements) == 0 && src.resyncing
}

// HasBegun reports whether the source's session with this epoch has begun a resync.
func (v *View) HasBegun(name string, epoch uint64) bool {
	return slices.ContainsFunc(v.resyncs, func(x source) bool { return x.name == name && x.newest(epoch) != nil })
}

// AgentOfSession returns the name under which the source's session with this epoch has begun a resync; "" if it has begun none.
func (v *View) AgentOfSession(name string, epoch uint64) string {
	if src := v.sourceNamed(name); src != nil && src.newest(epoch) != nil {
		return src.newest(epoch).Agent
	}
	return ""
}

// Agents returns the agent name of each resync that the store remembers for the source. Resyncs with Statement.All are skipped and,
// from format level 11 on, those of agents whose servers do not count. The list may contain duplicates.
func (v *View) Agents(name string) (agents []string) {
	i := slices.IndexFunc(v.resyncs, func(x source) bool { return x.name == name })
	if i < 0 {
		return nil
	}
	for _, st := range v.resyncs[i].statements {
		if a := v.resyncs[i].proof.agent(st.Agent); v.pairs && ofAgent(st.Epoch) && (a == nil || a.inMaintenance()) {
			continue
		}
		if st.Agent != "" && st.Agent != severalAgents && !st.All {
			agents = append(agents, st.Agent)
		}
	}
	return agents
}

// overdue visits the bindings below one node of the tree that ran out at the time by or earlier. height is the number of levels from this node
// down to the last one above the pages.
func (n *inner) overdue(height int, by, history binding.Time, visit func(packed)) {
	for i := range n.n {
		if n.due[i] > by {
			continue
		}
		if height > 1 {
			n.kids[i].overdue(height-1, by, history, visit)
			continue
		}
		pg := n.pages[i]
		for j := range pg.count() {
			for e := range pg.record(j).all {
				if e.state() == binding.Active && e.due(history) <= by {
					visit(e)
				}
			}
		}
	}
}

// sentence says what a sweep does with the bindings of one generation.
type sentence struct {
	all    bool    // all bindings end
	forget bool    // they end at an operator's request
	merge  bool    // bindings that stay move to the generation of several agents: see makeRoom
	proof  repeats // without all: the bindings that this proof covers end
	now    uint32  // the server's clock at the end of the resync, as in a stamp; 0 if unknown
}

// ends reports whether the sweep ends a binding with this stamp and valid lifetime. A binding that has expired by the server's clock is
// omitted for that reason. But the clock may have been set forward, so the binding stays until it expires by cluster time.
func (x *sentence) ends(stamp, valid uint32) bool {
	const rounding = 10 // seconds: how exactly an agent knows its server's clock
	if x.now != 0 && stamp != 0 && valid != binding.Infinity && int64(int32(x.now-stamp))+rounding >= int64(valid) {
		return false
	}
	return x.all || x.proof.covers(stamp)
}

// judge decides, at the end of the resync st, about the bindings that existed at its begin and were not reported since. The first matching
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
func (s *Store) judge(src *source, st *statement, now uint32) {
	if src.sentences == nil {
		src.sentences = new([256]sentence)
	}
	for gen, n := range src.stated {
		of, x, seen := src.of(uint8(gen)), &src.sentences[gen], st.seen[gen]
		switch {
		case n == 0 || !seen.before: // the generation is empty, belongs to this resync, or was reported after its begin
		case st.All:
			*x = sentence{all: true}
		case of != nil && of.Memory == st.Memory && st.Memory != 0 && !of.lost:
			if !x.all {
				*x = sentence{all: true, now: now}
			}
		case of != nil && of.foreign(st.Agent), of == nil && slices.ContainsFunc(src.statements, func(x statement) bool { return x.foreign(st.Agent) }):
		default:
			if seen.any && st.Memory == 0 && !x.all {
				*x = sentence{proof: seen, now: now}
			}
			if of != nil && !of.open && of.Agent == st.Agent {
				of.lost = true
			}
		}
	}
}
