package upstream

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Look returns the time up to which the source has sent everything that the upstream server reports: see feed.Looker. Look sends no query. With bulk
// queries, this time is the start of their resync. With a subscription, it is the time of the newest message.
func (s *Source) Look(context.Context, *ingestv1.Look) feed.Proof {
	began := s.proven.Load()
	if began == nil {
		return feed.Proof{}
	}
	return feed.Proof{Began: *began, LeftOut: s.leftOut.Prefixes(time.Now())}
}

// prove records, for Look, that the source has flushed all leases that the server had at the given time.
func (s *Source) prove(at time.Time) {
	if before := s.proven.Load(); before == nil || at.After(*before) {
		s.proven.Store(&at)
	}
}

// proveFlushed finds the time up to which all queries have reported everything, and records that time for Look. The caller holds mu, and has just flushed
// the sink.
func (t *changeWriter) proveFlushed() {
	if !t.proving {
		return
	}
	queries := t.progress
	if t.source.config.Everything {
		queries = queries[:1]
	}
	oldest := time.Now()
	for query, p := range queries {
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
	t.source.prove(oldest.Add(-maxReportDelay))
}
