package ingest

import (
	"context"
	"time"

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
