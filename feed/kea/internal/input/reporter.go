package input

import (
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// Reporter has the counters and the log that the inputs and the sender of one source share. It is safe for concurrent use.
type Reporter struct {
	Requests, Unread, Turned, Pushed, Refused, Degraded, Late, LeftOut, Asked, Resyncs, Gaps atomic.Uint64 // see kea.ServerTotals

	LostPushes atomic.Uint64
	PushLost   Signal // raised when LostPushes grows

	log   *slog.Logger
	now   func() time.Time
	limit *rate.Limiter
}

// NewReporter returns a Reporter whose counters are 0.
func NewReporter(log *slog.Logger, now func() time.Time) *Reporter {
	return &Reporter{PushLost: NewSignal(), log: log, now: now, limit: loglimit.New()}
}

// WarnLimited logs a warning with a rate limit. It is for events that any peer can cause.
func (r *Reporter) WarnLimited(message string, args ...any) {
	if r.limit.AllowN(r.now(), 1) {
		r.log.Warn(message, args...)
	}
}

// NoteBadRecord logs a lease in JSON that cannot be used, or only without a field. It counts the first kind.
func (r *Reporter) NoteBadRecord(e *scan.RecordError) {
	if !e.Kept {
		r.Refused.Add(1)
	}
	r.WarnLimited("cannot use a lease from Kea, or a field of it", "place", e.Place, "field", e.Field, "lease_used", e.Kept, "error", e.Err)
}

// NoteLostPush records that a push was lost, or could not be checked, so that a resync follows.
func (r *Reporter) NoteLostPush() {
	r.LostPushes.Add(1)
	r.PushLost.Raise()
}
