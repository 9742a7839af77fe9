package source

import "github.com/leasehold/leasehold/fsm/binding"

// The links that a source no longer has are retired here, and removed by the rules, a part at a time. Meanwhile they give no negative answer.

// RetireLimit is how many prefixes, relays, pools and names of links one log entry removes or compares.
const RetireLimit = 4096

// retireLinks retires the links that the selected agents have not sent again since the sweep of links began.
func (s *Set) retireLinks(src *Source, selected func(agent string) bool) {
	s.Links.Retire(src.Name, selected)
	s.retired = true
}

// TakeRetired reports whether links were retired since the last call.
func (s *Set) TakeRetired() bool {
	was := s.retired
	s.retired = false
	return was
}

// IsRetiring reports whether the source has retired links that are not removed yet.
func (s *Set) IsRetiring(src *Source) bool { return s.Links.Retiring(src.Name) }

func anyAgent(string) bool { return true }

// LinkAgent returns the agent under whose name the current session's links are defined; empty if they are the source's. The servers of an
// IPv4 source may have different pools, and each agent proves only its own.
func (by *Reporter) LinkAgent() string {
	st := by.Resync
	isAgent := st != nil && !st.All && !isCommandEpoch(st.Epoch) && by.Proof.agent(st.Agent) != nil
	if by.Family != binding.IPv4 || !isAgent {
		return ""
	}
	return st.Agent
}

// NoteLinksOf records that an agent defines links under its own name.
func (src *Source) NoteLinksOf(agent string) {
	if !src.Proof.agent(agent).linked {
		src.Proof.edit(agent).linked = true
	}
}

// sweptBy returns a function that reports whether the resync st replaces the links of an agent. A resync replaces the links of its own agent, and
// links that belong to no known agent. A complete list (All) replaces all links.
func (src *Source) sweptBy(st *ResyncBegin) func(agent string) bool {
	return func(agent string) bool {
		unknown := agent == "" || src.Proof.agent(agent) == nil
		return st.All || unknown || agent == st.Agent && !isCommandEpoch(st.Epoch)
	}
}
