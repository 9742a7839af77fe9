package upstream

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Look returns until when the source has sent everything that the upstream server reports: see feed.Looker. It asks the server nothing.
// Queries prove the time at which their resync began, and a subscription proves the time of its newest message.
func (s *Source) Look(context.Context, *ingestv1.Look) feed.Proof {
	began := s.proven.Load()
	if began == nil {
		return feed.Proof{}
	}
	return feed.Proof{Began: *began, LeftOut: s.leftOut.Prefixes(time.Now())}
}

// prove records that everything was flushed that the upstream server had at a time.
func (s *Source) prove(at time.Time) {
	if before := s.proven.Load(); before == nil || at.After(*before) {
		s.proven.Store(&at)
	}
}

// proveFlushed proves the time up to which all queries have told everything. The caller holds mu, and has just flushed.
func (t *changeWriter) proveFlushed() {
	if !t.proving {
		return
	}
	told := t.told
	if t.source.config.Everything {
		told = told[:1]
	}
	oldest := time.Now()
	for query, p := range told {
		at := p.at
		if !t.source.failing[query].IsZero() {
			return
		}
		if skew, measured := t.source.clock.skew(); p.following && measured && p.base > epoch2000 { // the message may have waited
			at = at.Add(min(time.Unix(p.base, 0).Add(-skew).Sub(at), 0))
		}
		if at.Before(oldest) {
			oldest = at
		}
	}
	t.source.prove(oldest.Add(-settling))
}
