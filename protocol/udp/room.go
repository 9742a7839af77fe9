package udp

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

const (
	// loadQueries and loadOctets bound what one sender may add to a batch. A batch has room for twice as much.
	loadQueries = 2048
	loadOctets  = 1 << 20
	// roomPatience is how long the reader waits for room before it throws queries away: meanwhile the socket keeps what comes.
	roomPatience = 100 * time.Millisecond
	// slowView is how long a view may take before its queries count as held.
	slowView = 20 * time.Millisecond
)

// query is one query over UDP that waits for its answer.
type query struct {
	octets    []byte // the message as it came, relays and all
	inner     int    // where the LEASEQUERY begins and ends in it
	end       int
	from      datagram.Endpoint
	giaddr    netip.Addr // DHCPv4: where the answer goes, if not to the sender
	local     netip.Addr
	iface     uint32
	id        uint32 // tells it from other queries of its source
	requestor *leasequery.Requestor
	arrived   time.Time
	left      bool          // whether a turn has ended without it
	rank      time.Duration // see accounts.order
}

// weight is the room that a query takes in a batch. One measure bounds both their number and their octets.
func (q *query) weight() int { return max(len(q.octets), loadOctets/loadQueries) }

// key identifies a query: a repeated copy has the same key.
type key struct {
	from datagram.Endpoint
	id   uint32
}

func (q *query) key() key { return key{from: q.from, id: q.id} }

// queryBatch holds the queries that are answered together, in memory that is used again.
type queryBatch struct {
	questions []query
	octets    []byte
	left      []query // what the answerer had no time for, the most deserving first
	weight    int
	shares    map[netip.Addr]int // the weight of each sender in questions[:counted]
	counted   int
}

func newQueryBatch() *queryBatch {
	return &queryBatch{questions: make([]query, 0, 2*loadQueries), octets: make([]byte, 0, 2*loadOctets), shares: map[netip.Addr]int{}}
}

// admits reports whether a query's sender would hold no more of the batch than stays free. So one sender gets half, two a third each, and there
// is room for whoever comes next. Up to half full, that is true without counting.
func (l *queryBatch) admits(q *query) bool {
	if l.weight+q.weight() <= loadOctets {
		return true
	}
	for ; l.counted < len(l.questions); l.counted++ {
		other := &l.questions[l.counted]
		l.shares[other.from.Addr] += other.weight()
	}
	return l.shares[q.from.Addr]+q.weight() <= cap(l.octets)-l.weight-q.weight()
}

// add copies a query over UDP into the batch; it returns false when the batch is full.
func (l *queryBatch) add(q query) bool {
	if l.weight+q.weight() > cap(l.octets) {
		return false
	}
	begin := len(l.octets)
	l.octets = append(l.octets, q.octets...)
	q.octets = l.octets[begin:len(l.octets):len(l.octets)]
	l.questions, l.weight = append(l.questions, q), l.weight+q.weight()
	return true
}

// resume puts queries that were left in front of the others, and returns how many found no room.
func (l *queryBatch) resume(left []query) (dropped int) {
	if len(left) == 0 {
		return 0
	}
	newer := len(l.questions)
	for _, q := range left {
		if q.left = true; !l.add(q) {
			dropped++
		}
	}
	slices.Reverse(l.questions[:newer])
	slices.Reverse(l.questions[newer:])
	slices.Reverse(l.questions)
	return dropped
}

func (l *queryBatch) empty() {
	clear(l.shares)
	*l = queryBatch{questions: l.questions[:0], octets: l.octets[:0], shares: l.shares}
}

// queryQueue is the queue between the reader of a UDP socket, which puts queries in, and the answerer, which takes all of them at once. It
// holds two batches: one that is being answered, and one that is being collected.
type queryQueue struct {
	metrics *Metrics
	wake    chan struct{} // something is there, or the reader has ended
	space   chan struct{} // there is room again
	patient *time.Timer   // the reader's

	mu       sync.Mutex
	gathered *queryBatch
	taken    *queryBatch
	since    time.Time        // when a view for taken was asked for; zero while none is waited for
	holding  bool             // the view takes long
	held     map[key]struct{} // while holding: all that is here
	full     bool             // nothing has been taken since the reader lost patience
	ended    bool
}

func newQueryQueue(m *Metrics) *queryQueue {
	r := &queryQueue{metrics: m, wake: make(chan struct{}, 1), space: make(chan struct{}, 1), patient: time.NewTimer(time.Hour),
		gathered: newQueryBatch(), taken: newQueryBatch(), held: map[key]struct{}{}}
	r.patient.Stop()
	return r
}

// add copies queries over UDP into the queue. When a sender's share is full it waits for a moment, and then drops that sender's.
func (r *queryQueue) add(questions []query, now time.Time) {
	for len(questions) > 0 {
		n := r.put(questions, now)
		if n > 0 {
			signal(r.wake)
		}
		if questions = questions[n:]; len(questions) > 0 && !r.await() {
			r.metrics.discard(discardOverload, 1)
			questions = questions[1:]
		}
	}
}

// offer is add for one query, without the wait.
func (r *queryQueue) offer(q query) {
	q.left = false
	if r.put([]query{q}, time.Now()) == 0 {
		r.metrics.discard(discardOverload, 1)
	}
	signal(r.wake)
}

// put copies queries over UDP into the queue until one finds no room, and returns how many it has processed.
func (r *queryQueue) put(questions []query, now time.Time) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.since.IsZero() && !r.holding && now.Sub(r.since) > slowView {
		r.hold()
	}
	for i := range questions {
		q := &questions[i]
		if r.holding {
			if _, twice := r.held[q.key()]; twice {
				r.metrics.discard(discardTwice, 1)
				continue
			}
		}
		if !r.gathered.admits(q) || !r.gathered.add(*q) {
			return i
		}
		if r.holding {
			r.held[q.key()] = struct{}{}
			r.metrics.held.Inc()
		}
	}
	return len(questions)
}

// hold records which queries over UDP wait, so that repeated copies of them are dropped.
func (r *queryQueue) hold() {
	r.holding = true
	for _, l := range []*queryBatch{r.taken, r.gathered} {
		for i := range l.questions {
			r.held[l.questions[i].key()] = struct{}{}
		}
		r.metrics.held.Add(float64(len(l.questions)))
	}
}

// await waits for free space in the queue of queries over UDP, and returns false when there was none in time.
func (r *queryQueue) await() bool {
	r.mu.Lock()
	full := r.full
	r.mu.Unlock()
	if full {
		return false
	}
	r.patient.Reset(roomPatience)
	defer r.patient.Stop()
	select {
	case <-r.space:
		return true
	case <-r.patient.C:
		r.mu.Lock()
		r.full = true
		r.mu.Unlock()
		return false
	}
}

// end says that no further queries will come over UDP.
func (r *queryQueue) end() {
	r.mu.Lock()
	r.ended = true
	r.mu.Unlock()
	signal(r.wake)
}

// take waits for queries over UDP and takes all that there are; it returns nil when no more will come. The queries taken
// before are finished, except those that were left: they come again.
func (r *queryQueue) take() *queryBatch {
	for {
		r.mu.Lock()
		if dropped := r.gathered.resume(r.taken.left); dropped > 0 {
			r.metrics.discard(discardOverload, dropped)
		}
		ended, some := r.ended, len(r.gathered.questions) > 0
		if some {
			r.taken.empty()
			r.taken, r.gathered = r.gathered, r.taken
			r.full = false
		}
		r.mu.Unlock()
		if some {
			signal(r.space)
			return r.taken
		}
		if ended {
			return nil
		}
		<-r.wake
	}
}

// rest makes the answerer wait until the given time, unless so many queries arrive that some would be dropped.
func (r *queryQueue) rest(until time.Time) {
	over := time.After(time.Until(until))
	for {
		r.mu.Lock()
		crowded := r.gathered.weight >= loadOctets/2
		r.mu.Unlock()
		if crowded {
			return
		}
		select {
		case <-r.wake:
		case <-over:
			return
		}
	}
}

// waiting records since when the answerer of queries over UDP waits for a view of the state; the zero Time means that it no
// longer waits.
func (r *queryQueue) waiting(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.since = since
	if since.IsZero() && r.holding {
		r.holding = false
		clear(r.held)
	}
}

// signal wakes the goroutine of the UDP server that waits on c, or the next one that will.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
