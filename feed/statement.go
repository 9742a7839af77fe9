package feed

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/leasehold/leasehold/feed/internal/clockstep"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/host"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Statement describes a resync: a list of all leases of a server. The fields determine whether the cluster ends a lease that is missing from
// the list. A missing lease may still be in use, because the server may have lost data. If the cluster ends a lease too early, the client loses
// its routes.
type Statement struct {
	Links bool // whether the resync includes the source's links

	// Family is the server's address family, if the source knows it. Otherwise the first change sets the family.
	Family ingestv1.Family

	// Memory is a number from NewMemory that identifies the server's current lease data. Keep the same number while it is certain that the server
	// has lost no data. Use a new number when the server may have lost data: after its restart, or when its lease file was replaced. If a lease
	// was sent with this number, and is missing from a later resync with the same number, the lease has ended. 0 means unknown. With 0, a missing
	// lease has ended only if the resync contains another known lease that is unchanged and at least as new.
	Memory uint64

	// All means that the resync has all leases of the source. Every lease of the source that is not in the resync ends, even if another agent has
	// sent that lease.
	All bool

	// Copy means, with All, that the resync is a copy of a server's leases, and that the server goes on granting leases which nobody sends. The
	// cluster then does not answer that an IPv4 address of this source is free.
	Copy bool

	// Clock means that Lease.Stamp is a time on the server's clock. Skew is how far the server's clock is ahead of this machine's clock. The
	// server's clock may have been set forward. So if a missing lease has expired on the server's clock, the resync does not end it; the lease
	// expires by cluster time instead.
	Clock bool
	Skew  time.Duration

	// LongestLease is the longest finite lease time that the server's configuration allows, in seconds; 0 if unknown. After a loss of data the
	// source is in doubt for at least this long. Without it the cluster knows only the times of the leases that it has got.
	LongestLease uint32
	// Lost means that the server may have given or renewed leases which it no longer has, and which were never sent. A DHCPv4 source is then in
	// doubt. The leases of a DHCPv6 source stay for at least one more lifetime.
	Lost bool
}

// NewMemory returns a random number for Statement.Memory, never 0.
func NewMemory() uint64 { return loss.SpareMemory() }

// BeginStatement calls sink.BeginResync.
func BeginStatement(ctx context.Context, sink Sink, s Statement) error {
	return sink.BeginResync(ctx, s)
}

// BeginResync sends the begin of a resync, after the pending changes.
func (s *sink) BeginResync(ctx context.Context, st Statement) error {
	if err := s.Flush(ctx); err != nil {
		return err
	}
	if s.checkName != nil {
		if err := s.checkName(); err != nil {
			return err
		}
	}
	if s.familyErr = s.family.claim(st.Family); s.familyErr != nil {
		return s.familyErr
	}
	if !s.expectCalled {
		s.Expect(-1)
	}
	doubtful := s.clock.doubtful()
	if doubtful && !st.All {
		st.Memory = loss.SpareMemory()
	}
	s.trustsClock, s.resync = !doubtful && !st.All, st
	if s.resyncing = true; st.Links {
		s.subnets.beginResync()
	}
	s.sent.forget() // the resync may end leases without naming them
	return s.window.push(ctx, &batch{content: resyncBegin, body: mem.SliceBuffer(st.encode()), taken: s.now()})
}

// DataSince stores the time for the end of the next resync.
func (s *sink) DataSince(oldest int64) { s.oldest = &oldest }

// ExpiredUntil stores the latest such time for the end of the next resync.
func (s *sink) ExpiredUntil(expiry int64) { s.expiredUntil = max(s.expiredUntil, expiry) }

// ClockSetForward notes that the clock of the source's DHCP server was set forward.
func (s *sink) ClockSetForward() { s.clock.setForward() }

// clockCheck detects that this machine's clock was set forward. After such a step, valid leases look expired, both to the agent and to a DHCP server on
// this machine. So a resync must not end the leases that it lacks: the cluster keeps them until they expire by cluster time.
//
// The same applies when the clock is set back: it may have been ahead before this agent started, and the server may have dropped leases then.
type clockCheck struct {
	mu      sync.Mutex
	local   clockstep.Watch
	uptime  func() time.Duration // the monotonic time since the agent started
	longest time.Duration        // the longest lifetime of a lease that was sent
	until   time.Duration        // the uptime at which all leases from before the clock step have expired
	skew    *time.Duration       // the last known Condition.Skew

	// resync requests a resync. No source reports an expiry, so only a resync shows which leases the server has dropped after a step.
	resync func()
}

func newClockCheck(h *host.Host) *clockCheck {
	began := time.Now()
	c := &clockCheck{local: clockstep.Watch{Host: h}, uptime: func() time.Duration { return time.Since(began) }, resync: func() {}}
	c.poll() // begins the watch
	return c
}

// poll checks whether the clock was set since the last call. It is called often, because a clock may be set forward and back again.
func (c *clockCheck) poll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.local.CheckStep() {
		c.beginDoubt()
		c.resync()
	}
}

// noteSkew requests a resync if the clock of a server on another machine was set forward. The source then calls Sink.ClockSetForward.
func (c *clockCheck) noteSkew(skew time.Duration) {
	const harmless = 30 * time.Second // some sources only estimate the skew
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.skew != nil && skew-*c.skew > harmless {
		c.resync()
	}
	c.skew = &skew
}

// recordLifetime records the lifetime of a lease, in seconds.
func (c *clockCheck) recordLifetime(valid uint32) {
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
		c.beginDoubt()
	}
}

// beginDoubt starts the period after a clock step. In this period, valid leases may look expired. The caller holds mu.
func (c *clockCheck) beginDoubt() {
	const usual = 24 * time.Hour // the longest lifetime, while none is known
	c.until = c.uptime() + cmp.Or(c.longest, usual)
}

// doubtful reports whether a clock was set recently. A resync may then lack valid leases, because they look expired.
func (c *clockCheck) doubtful() bool {
	if c == nil {
		return false
	}
	c.poll()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.uptime() < c.until
}

// encodeEnd encodes the message ResyncEnd for the time now. oldest is from DataSince, or nil if unknown. expiredUntil is from
// ExpiredUntil, or 0.
func (st *Statement) encodeEnd(now time.Time, oldest *int64, expiredUntil int64) (body []byte) {
	if st.Clock && !st.All {
		body = protowire.AppendTag(body, fieldEndNow, protowire.Fixed32Type)
		body = protowire.AppendFixed32(body, uint32(max(now.Add(st.Skew).Unix(), expiredUntil)))
	}
	if oldest != nil {
		age := int64(0)
		if *oldest > 0 {
			age = min(max(0, now.Add(st.Skew).Unix()+1-*oldest), math.MaxUint32) // rounded up
		}
		body = protowire.AppendVarint(protowire.AppendTag(body, fieldEndDataAge, protowire.VarintType), uint64(age))
	}
	if st.LongestLease > 0 {
		body = protowire.AppendVarint(protowire.AppendTag(body, fieldEndLongest, protowire.VarintType), uint64(st.LongestLease))
	}
	if st.Lost {
		body = protowire.AppendVarint(protowire.AppendTag(body, fieldEndLost, protowire.VarintType), 1)
	}
	return body
}

// encode encodes the message ResyncBegin.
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
	if st.Copy {
		body = protowire.AppendVarint(protowire.AppendTag(body, fieldBeginCopy, protowire.VarintType), 1)
	}
	return body
}
