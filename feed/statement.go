package feed

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Statement describes a full statement: a list of all leases of a server. It says which leases have ended because the list lacks them. A
// server may have lost a lease that its client still uses, and a lease that the cluster ends too early costs the client its routes.
type Statement struct {
	Links bool // whether the source's links are stated too

	// Family is that of the server, if the source knows it. Otherwise the first change tells it.
	Family ingestv1.Family

	// Memory identifies the data that the server has now; it comes from NewMemory. Use the same number for as long as the server has
	// certainly lost no data, and a new one when it may have: it was restarted, or its lease file was replaced. If a lease was stated with
	// this memory, and a later full statement with the same memory lacks it, the lease has ended. 0: not known. Then a missing lease has
	// ended only if the statement repeats another lease, unchanged, that is at least as new.
	Memory uint64

	// All says that the statement is complete for the whole source, whichever agent stated the leases before: every other lease of the
	// source ends.
	All bool

	// Clock says that Lease.Stamp is the time by the server's clock, which is ahead of this machine's by Skew. A lease that has run out by
	// that clock does not end because the statement lacks it: somebody may have set the clock forward. It runs out by cluster time.
	Clock bool
	Skew  time.Duration
}

// NewMemory returns a random number for Statement.Memory, never 0.
func NewMemory() uint64 { return randomEpoch() }

// BeginStatement begins a full statement, as Sink.BeginResync does, and passes on its description. Only the sinks of this package use the
// description; for another sink it begins a resync.
func BeginStatement(ctx context.Context, sink Sink, s Statement) error {
	if to, ok := sink.(statementSink); ok {
		return to.BeginStatement(ctx, s)
	}
	return sink.BeginResync(ctx, s.Links)
}

// BeginStatement sends the begin of a full statement behind what was stated before.
func (s *sink) BeginStatement(ctx context.Context, st Statement) error {
	if err := s.Flush(ctx); err != nil {
		return err
	}
	if s.mixed = s.family.claim(st.Family); s.mixed != nil {
		return s.mixed
	}
	if !s.expected {
		s.Expect(-1)
	}
	doubtful := s.clock.doubtful()
	if doubtful && !st.All {
		st.Memory = NewMemory()
	}
	s.trusting, s.statement = !doubtful && !st.All, st
	return s.window.push(ctx, &batch{content: resyncBegin, body: mem.SliceBuffer(st.encode()), taken: s.now()})
}

// DataSince tells a sink, before the end of a full statement of IPv4, the time of the oldest transaction in the server's lease file, also of a
// lease that has ended: seconds since 1970 by the server's clock; 0 for an empty file. By that the cluster knows whether the file was lost while no
// agent ran, with leases that clients still use. Only the sinks of this package use it.
func DataSince(sink Sink, oldest int64) {
	if to, ok := sink.(dataAgeSink); ok {
		to.DataSince(oldest)
	}
}

// DataSince notes the time for the next end of a full statement.
func (s *sink) DataSince(oldest int64) { s.oldest = &oldest }

// ClockSetForward tells a sink that somebody has set the clock of the source's DHCP server forward, if that is not this machine's clock:
// the sink notices this by itself. Until all leases from before have run out, no lease ends because a full statement lacks it. Only the
// sinks of this package use that.
func ClockSetForward(sink Sink) {
	if to, ok := sink.(clockSink); ok {
		to.ClockSetForward()
	}
}

// ClockSetForward notes that the clock of the source's DHCP server was set forward.
func (s *sink) ClockSetForward() { s.clock.setForward() }

// clockCheck notices when somebody has set this machine's clock forward. Then leases only seem to have run out, also to a DHCP server on this
// machine. So leases that a full statement lacks must not end: the cluster keeps them until they run out by cluster time.
//
// The same counts when the clock is set back: it may have been ahead before this agent began, and the server has given up leases by it.
type clockCheck struct {
	mu      sync.Mutex
	wall    func() time.Time
	running func() time.Duration // the time since the agent began, by a clock that nobody can set
	ahead   time.Duration        // wall minus running, when look was called last
	longest time.Duration        // the longest lifetime of a lease that was stated
	until   time.Duration        // by running: then no lease is left from before the clock was set forward
}

func newClockCheck() *clockCheck {
	began := time.Now()
	c := &clockCheck{wall: func() time.Time { return time.Now().Round(0) }, running: func() time.Duration { return time.Since(began) }}
	c.ahead = c.lead()
	return c
}

// lead is how far the clock is ahead of one that nobody can set: the same for ever, unless somebody sets it.
func (c *clockCheck) lead() time.Duration { return time.Duration(c.wall().UnixNano()) - c.running() }

// look notes whether the clock was set since the last call. It is called all the time: a clock may be set forward and back again.
func (c *clockCheck) look() {
	const least = 5 * time.Second
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.ahead
	if c.ahead = c.lead(); (c.ahead - before).Abs() > least {
		c.doubt()
	}
}

// granted notes the lifetime of a lease, in seconds.
func (c *clockCheck) granted(valid uint32) {
	if c != nil && valid != binding.Infinity {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.longest = max(c.longest, time.Duration(valid)*time.Second)
	}
}

func (c *clockCheck) setForward() {
	if c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.doubt()
	}
}

// doubt begins the time in which leases may only seem to have run out. The caller holds mu.
func (c *clockCheck) doubt() {
	const usual = 24 * time.Hour // the longest lifetime, while none is known
	c.until = c.running() + cmp.Or(c.longest, usual)
}

// doubtful reports whether a full statement may lack leases that only seem to have run out.
func (c *clockCheck) doubtful() bool {
	if c == nil {
		return false
	}
	c.look()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running() < c.until
}

// encodeEnd is the message ResyncEnd, which ends a source's full statement at the time now. oldest is from DataSince; nil: not known.
func (st *Statement) encodeEnd(now time.Time, oldest *int64) (body []byte) {
	if st.Clock && !st.All {
		body = protowire.AppendTag(body, fieldEndNow, protowire.Fixed32Type)
		body = protowire.AppendFixed32(body, uint32(now.Add(st.Skew).Unix()))
	}
	if oldest != nil && st.Family == ingestv1.Family_FAMILY_IPV4 {
		age := int64(0)
		if *oldest > 0 {
			age = min(max(0, now.Add(st.Skew).Unix()+1-*oldest), math.MaxUint32) // rounded up
		}
		body = protowire.AppendVarint(protowire.AppendTag(body, fieldEndDataAge, protowire.VarintType), uint64(age))
	}
	return body
}

// encode is the message ResyncBegin, which begins a source's full statement.
func (st *Statement) encode() (body []byte) {
	if st.Links {
		body = protowire.AppendTag(body, fieldBeginLinks, protowire.VarintType)
		body = protowire.AppendVarint(body, 1)
	}
	if st.Memory != 0 {
		body = protowire.AppendTag(body, fieldBeginMemory, protowire.Fixed64Type)
		body = protowire.AppendFixed64(body, st.Memory)
	}
	if st.All {
		body = protowire.AppendTag(body, fieldBeginAll, protowire.VarintType)
		body = protowire.AppendVarint(body, 1)
	}
	return body
}
