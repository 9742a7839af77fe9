package source

import (
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// A source has room for a fixed number of agents. Nothing waits for an agent that is forgotten, so the leases of its server would be called
// free. Therefore a full source refuses a new agent, unless a known one does not count.

// HasRoomFor reports whether the source's limit on agents allows the feeder to begin this resync.
func (s *Set) HasRoomFor(src *Source, begin *ResyncBegin) bool {
	changesName := isAgentEpoch(begin.Epoch) && len(src.Proof.formerNames(begin.Agent, begin.Host)) == 1
	return begin.isOfCommand() || changesName || !s.needsRoom(src, begin.Agent) || len(s.spareAgents(src)) > 0
}

func (s *Set) needsRoom(src *Source, name string) bool {
	return len(src.Proof.agents) >= record.MaxAgents && src.Proof.agent(name) == nil
}

// makeRoomForAgent forgets the spare agent with the oldest proof, if the name is new and the source is full. It reports whether there is room.
func (s *Set) makeRoomForAgent(src *Source, name string) bool {
	if !s.needsRoom(src, name) {
		return true
	}
	spare := s.spareAgents(src)
	if len(spare) == 0 {
		return false
	}
	src.Proof.remove(slices.MinFunc(spare, func(x, y Agent) int { return cmp.Compare(x.Complete, y.Complete) }).Agent)
	return true
}

// spareAgents returns the agents that may be forgotten to make room for a new agent. There are two kinds: feeders that the cluster does not wait for before it
// answers, and absent agents whose database is also read by another agent. Both kinds can pile up, because they may get a new name in each new container.
func (s *Set) spareAgents(src *Source) (spare []Agent) {
	c := &src.Proof
	for _, a := range c.agents {
		readsItsData := func(b Agent) bool {
			return b.Complete > a.Complete+MarkAfter && a.ReadsDataOf(&b) && a.coveredBy(b.Partner, b.Database)
		}
		counts := a.Runs || src.Family == binding.IPv4 && (a.linked || c.awaited(&a))
		if !counts || a.Complete > 0 && slices.ContainsFunc(c.agents, readsItsData) {
			spare = append(spare, a)
		}
	}
	return spare
}

// IsCurrentEpoch reports whether the session with this epoch has made the newest resync of a known agent.
func (s *Set) IsCurrentEpoch(src *Source, epoch uint64) bool {
	st := src.newestResync(epoch)
	return st != nil && s.isCurrentResync(src, st)
}

// isCurrentResync reports whether st is the newest resync of a known agent. Such a resync is never dropped to save room, because it is the only record of
// which session sends the agent's leases.
func (s *Set) isCurrentResync(src *Source, st *resync) bool {
	if src.Proof.agent(st.Agent) == nil {
		return false
	}
	newest := st
	for i := range src.resyncs { // renewGenerations also moves the resyncs of ended sessions to the end
		if x := &src.resyncs[i]; x.Agent == st.Agent && x.began >= newest.began && !x.isOfCommand() {
			newest = x
		}
	}
	return newest == st && !st.isOfCommand()
}
