package ingest

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// longestHold is how long a feeder may hold back a renewal.
const longestHold = time.Second

// decideHolding reports whether the feeder of a new session may hold back renewals. Between scripts the change that arrives last counts, so a
// held renewal could undo a newer change of another feeder. Therefore a script may hold only while it has its source alone, and the next feeder
// waits here until that script has sent what it holds. Agents may always hold: between their servers, the newest transaction counts.
func (l *localSession) decideHolding(ctx context.Context, others []*localSession) bool {
	var asked []request
	for _, other := range others {
		if other.beganAlone && !ingestv1.OfAgent(other.session.Epoch) {
			other.looks.stopHolding.Store(true)
			asked = append(asked, other.ask(nil, longestHold))
		}
	}
	await(ctx, asked, longestHold)
	return l.beganAlone || ingestv1.OfAgent(l.session.Epoch)
}

// firstSession remembers when this node, as the present leader, served its first session.
type firstSession struct {
	mu         sync.Mutex
	leadership <-chan struct{} // of Node.LeaderChanged
	at         time.Time
	clock      binding.Time
}

// note records a session that begins at the cluster time now, and returns when the first one began.
func (f *firstSession) note(leadership <-chan struct{}, now binding.Time) (time.Time, binding.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.leadership != leadership {
		f.leadership, f.at, f.clock = leadership, time.Now(), now
	}
	return f.at, f.clock
}

// awaitFormerScripts delays a new script just after an election. Another script of its source may still hold renewals from before, and
// decideHolding can ask only one that has connected again. resumes says that the session's epoch is not new.
func (s *Service) awaitFormerScripts(ctx context.Context, session fsm.Session, resumes bool, source fsm.SourceState) error {
	at, clock := s.first.note(s.node.LeaderChanged(), s.node.Now())
	hadScript := slices.ContainsFunc(source.Epochs, func(e fsm.EpochState) bool { return !ingestv1.OfAgent(e.Epoch) })
	if resumes || ingestv1.OfAgent(session.Epoch) || !hadScript || source.LastBatch >= clock {
		return nil
	}
	select {
	case <-time.After(time.Until(at.Add(longestHold))):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
