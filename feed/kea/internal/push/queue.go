package push

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
)

// The limits of a Queue. They count the pushes that the cluster has not acknowledged.
const (
	MaxRows      = 1 << 16
	maxOctets    = 64 << 20 // the maximum total size of the requests
	MaxEarlyRows = 1 << 14  // above this, no push is answered early

	AckTimeout        = 9500 * time.Millisecond // the longest wait for the cluster's acknowledgement; Kea waits 10 s
	StalledAckTimeout = 250 * time.Millisecond  // replaces AckTimeout while the Queue is stalled
)

// The errors of Submit. Kea gets their texts.
var (
	errFull     = errors.New("the cluster does not acknowledge, and the queue for it is full")
	errTimeout  = errors.New("the cluster did not acknowledge in time; still trying")
	errStopping = errors.New("this agent is stopping")
)

// Queue holds pushes from their arrival until the cluster has acknowledged them.
type Queue struct {
	config Config
	ready  input.Signal
	// stalled is the circuit breaker. It is set from a timeout until the next acknowledgement. Meanwhile Kea gets its errors quickly, so that
	// its own queue does not grow.
	stalled atomic.Bool
	span    span // only the sender's goroutine uses it

	mu           sync.Mutex
	waiting      []*input.Push
	rows, octets int // the total size of the pushes that are not released yet
}

// Submit queues the rows of a request, and waits until the cluster has acknowledged them or stop is closed.
func (q *Queue) Submit(stop <-chan struct{}, rows []record.Row, octets int, arrived time.Time, conn uint64) error {
	if len(rows) == 0 {
		return nil
	}
	report, timeout := q.config.Report, AckTimeout
	report.Pushed.Add(uint64(len(rows)))
	if q.Stalled() {
		timeout = StalledAckTimeout
	}
	p := q.Put(rows, octets, arrived, conn)
	if p == nil {
		q.stalled.Store(true) // first, so that the resync for the loss waits until the cluster is back
		report.NoteLostPush()
		report.Late.Add(1)
		return errFull
	}
	if q.config.AnswerEarly && q.Rows() <= MaxEarlyRows {
		return nil
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	var receipt <-chan struct{}
	for {
		select {
		case receipt = <-p.Receipts:
		case <-receipt:
			return nil
		case <-stop:
			return errStopping
		case <-timer.C:
			q.stalled.Store(true)
			report.Late.Add(1)
			return errTimeout
		}
	}
}

// Put queues the rows of a request without waiting. It returns nil if the Queue is full.
func (q *Queue) Put(rows []record.Row, octets int, arrived time.Time, conn uint64) *input.Push {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.rows > 0 && (q.rows+len(rows) > MaxRows || q.octets+octets > maxOctets) {
		return nil
	}
	p := &input.Push{Rows: rows, Count: len(rows), Octets: octets, Arrived: arrived, Conn: conn, Receipts: make(chan (<-chan struct{}), 1)}
	q.rows, q.octets, q.waiting = q.rows+p.Count, q.octets+octets, append(q.waiting, p)
	q.ready.Raise()
	return p
}

// Rows returns the number of rows that are not released.
func (q *Queue) Rows() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.rows
}

// Ready implements input.Pusher.
func (q *Queue) Ready() <-chan struct{} { return q.ready }

// Stalled implements input.Pusher.
func (q *Queue) Stalled() bool { return q.stalled.Load() }

// Take implements input.Pusher.
func (q *Queue) Take() []*input.Push {
	q.mu.Lock()
	taken := q.waiting
	q.waiting = nil
	q.mu.Unlock()
	for _, p := range taken {
		p.KeaTime = p.Arrived.Add(q.config.Kea.Clock.Correction())
		for i := range p.Rows {
			if r := &p.Rows[i]; r.Leased() && !p.IsLate(r) {
				q.span.extend(p, r.Valid, q.config.Report.LostPushes.Load())
			}
		}
	}
	return taken
}

// Release implements input.Pusher.
func (q *Queue) Release(p *input.Push, acknowledged bool) {
	q.mu.Lock()
	q.rows, q.octets = q.rows-p.Count, q.octets-p.Octets
	q.mu.Unlock()
	if !acknowledged {
		q.span.from = time.Time{}
	} else if q.stalled.Swap(false) {
		q.config.Kea.Log.Info("the cluster acknowledges again; pushes from Kea are again answered when it has their leases")
	}
}

// CompleteUntil implements input.Pusher.
func (q *Queue) CompleteUntil() time.Time {
	return q.span.completeUntil(q.config.Report.LostPushes.Load())
}

// span is the period in which pushes have come without a sign of a gap. Kea does not repeat a lost push. But once the span is as long as the longest
// lifetime, every valid lease was given or renewed within the span, and so was pushed.
type span struct {
	from, to time.Time
	longest  time.Duration
	conn     uint64 // the newest connection. Kea opens another one after a push has failed
	lost     uint64 // the number of lost pushes when the span began
}

// extend extends the span to the push p, which has a fresh lease with the lifetime valid. A new connection or a lost push restarts the span.
func (s *span) extend(p *input.Push, valid uint32, lost uint64) {
	if s.from.IsZero() || p.Conn > s.conn || lost != s.lost {
		s.from, s.conn, s.lost = p.Arrived, max(s.conn, p.Conn), lost
	}
	if s.to = p.Arrived; valid != binding.Infinity {
		s.longest = max(s.longest, time.Duration(valid)*time.Second)
	}
}

func (s *span) completeUntil(lost uint64) time.Time {
	at := s.to.Add(-input.LateAfter) // later pushes on other connections may not have arrived yet
	if lost != s.lost || s.longest == 0 || s.from.IsZero() || at.Sub(s.from) < s.longest {
		return time.Time{}
	}
	return at
}
