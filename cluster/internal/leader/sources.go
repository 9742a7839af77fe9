package leader

import (
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// sources tells from the state machine which sources a new leader must wait for. It reads no clock, and changes nothing.
type sources struct {
	cfg Config
	sm  Machine
}

// lastEnded returns when a leader last ended the leases that had run out. A term in which the leader only waited does not count.
func (s *sources) lastEnded() binding.Time { return cmp.Or(s.sm.Ended(), s.sm.Clock()) }

// newestBatches returns when each source sent its newest batch, by cluster time.
func (s *sources) newestBatches() map[string]binding.Time {
	out := map[string]binding.Time{}
	for _, x := range s.sm.Sources() {
		out[x.Name] = x.LastBatch
	}
	return out
}

// revived returns how many leases each source has, if the state was restored or recovered and no leader has waited for the agents since.
func (s *sources) revived() map[string]uint64 {
	v := s.sm.View()
	defer v.Release()
	if s.lastEnded() >= v.HistorySince() {
		return nil
	}
	out := map[string]uint64{} // fsm.FSM.Succeed starts the history after the newest end of a lease
	for _, x := range s.sm.Sources() {
		if x.Bindings > 0 {
			out[x.Name] = x.Bindings
		}
	}
	return out
}

// isFedByProgram reports whether somebody else's program feeds the source. Unlike a command, it may connect again after an outage. Unlike an
// agent, it cannot prove that it has sent everything.
func isFedByProgram(s fsm.SourceState, status proof.Status) bool {
	return !hasAgent(status) && slices.ContainsFunc(s.Epochs, func(e fsm.EpochState) bool { return !ingestv1.OfCommand(e.Epoch) && !ingestv1.OfAgent(e.Epoch) })
}

// hasAgent reports whether a source has an agent, even one in maintenance.
func hasAgent(status proof.Status) bool {
	return slices.ContainsFunc(status.Agents, func(a proof.Agent) bool { return a.Runs })
}
