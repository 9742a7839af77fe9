package leasetest

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Lease is a lease that a Sink has stored.
type Lease struct {
	*ingestv1.Lease
	V4          *ingestv1.Lease4 // set instead of Lease for an IPv4 address
	Transaction time.Time        // time of the last transaction, by the sink's clock
}

// Sink is a feed.Sink for tests. It stores leases by address or prefix, as a cluster would. If an End change names a client, only that client's
// lease is removed. A completed resync removes the leases that it lacks, but keeps leases that were sent with a different
// feed.Statement.Memory.
type Sink struct {
	feed.Discard

	mu       sync.Mutex
	changed  chan struct{} // closed at the next change
	leases   map[netip.Prefix]Lease
	links    []*ingestv1.Link
	ends     []*ingestv1.End
	inResync map[netip.Prefix]bool // the leases sent since the begin of the current resync; nil: there is no resync
	steps    []string
	resyncs  int
	begun    feed.Statement          // the description of the newest resync
	memory   map[netip.Prefix]uint64 // for each lease, the Memory of the newest resync at the time when the lease was last sent
	now      time.Time
}

// NewSink returns an empty Sink. The Sink's clock is fixed at the given time. If that time is zero, the Sink uses the real clock.
func NewSink(now time.Time) *Sink {
	return &Sink{changed: make(chan struct{}), leases: map[netip.Prefix]Lease{}, memory: map[netip.Prefix]uint64{}, now: now}
}

// Now returns the time that was passed to NewSink, or the real time if that was zero.
func (s *Sink) Now() time.Time {
	if s.now.IsZero() {
		return time.Now()
	}
	return s.now
}

// BeginResync begins a resync, and stores its description for Seen.Begun.
func (s *Sink) BeginResync(_ context.Context, st feed.Statement) error {
	s.do(func() {
		s.inResync, s.begun = map[netip.Prefix]bool{}, st
		s.steps = append(s.steps, fmt.Sprintf("begin links=%v", st.Links))
		if st.Links {
			s.links = nil
		}
	})
	return nil
}

// EndResync completes the resync, and removes the leases that the resync lacks, with the exceptions described at Sink.
func (s *Sink) EndResync(context.Context) error {
	s.do(func() {
		for key := range s.leases {
			if !s.inResync[key] && (s.begun.All || s.memory[key] == s.begun.Memory && !s.ranOut(key)) {
				delete(s.leases, key)
			}
		}
		s.inResync, s.resyncs = nil, s.resyncs+1
		s.steps = append(s.steps, "end")
	})
	return nil
}

// ranOut reports whether a lease has expired by the server's clock.
func (s *Sink) ranOut(key netip.Prefix) bool {
	l := s.leases[key]
	until := int64(l.GetStamp()) + int64(l.GetValid()) + int64(l.V4.GetStamp()) + int64(l.V4.GetValid()) // one of the two is nil
	return s.begun.Clock && until <= s.Now().Add(s.begun.Skew).Unix()
}

// Change stores a copy of one change.
func (s *Sink) Change(_ context.Context, c *ingestv1.Change) error {
	c = proto.Clone(c).(*ingestv1.Change)
	now := s.Now()
	s.do(func() {
		switch c := c.GetChange().(type) {
		case *ingestv1.Change_Upsert:
			l := c.Upsert
			s.upsert(prefix(l.GetAddress(), l.GetPrefixLength()), Lease{Lease: l, Transaction: now.Add(-time.Duration(l.GetAgeMs()) * time.Millisecond)})
		case *ingestv1.Change_Upsert4:
			l := c.Upsert4
			s.upsert(prefix(l.GetAddress(), 32), Lease{V4: l, Transaction: now.Add(-time.Duration(l.GetAgeMs()) * time.Millisecond)})
		case *ingestv1.Change_End4:
			e := c.End4
			key := prefix(e.GetAddress(), 32)
			l, who := s.leases[key].V4, client4(e.GetHardwareType(), e.GetHardwareAddress(), e.GetClientId())
			if who == "" || who == client4(l.GetHardwareType(), l.GetHardwareAddress(), l.GetClientId()) {
				delete(s.leases, key)
			}
			s.steps = append(s.steps, fmt.Sprintf("%v %v", e.GetReason(), key))
		case *ingestv1.Change_End:
			e := c.End
			key := prefix(e.GetAddress(), e.GetPrefixLength())
			if l, ok := s.leases[key]; ok && (len(e.GetDuid()) == 0 || string(e.GetDuid()) == string(l.GetDuid()) && e.GetIaid() == l.GetIaid()) {
				delete(s.leases, key)
			}
			s.ends = append(s.ends, e)
			s.steps = append(s.steps, fmt.Sprintf("%v %v", e.GetReason(), key))
		case *ingestv1.Change_DefineLink:
			s.links = append(s.links, c.DefineLink)
		}
	})
	return nil
}

func (s *Sink) upsert(key netip.Prefix, l Lease) {
	s.leases[key], s.memory[key] = l, s.begun.Memory
	if s.inResync != nil {
		s.inResync[key] = true
	}
	s.steps = append(s.steps, "upsert "+key.String())
}

func client4(hardwareType uint32, hardwareAddress, clientID []byte) string {
	return string(binding.AppendDUID4(nil, uint8(max(hardwareType, 1)), hardwareAddress, clientID))
}

func prefix(address []byte, length uint32) netip.Prefix {
	a, _ := netip.AddrFromSlice(address)
	return netip.PrefixFrom(a, int(length))
}

func (s *Sink) do(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.changed)
	s.changed = make(chan struct{})
}

// Seen is a snapshot of the contents of a Sink.
type Seen struct {
	Leases  map[netip.Prefix]Lease
	Links   []*ingestv1.Link
	Ends    []*ingestv1.End // all ends of IPv6 leases that were received
	Steps   []string        // a short text for each step that was received, in order
	Resyncs int             // number of completed resyncs
	Begun   feed.Statement  // the description of the latest resync
}

// Seen returns a snapshot of what the source has sent so far.
func (s *Sink) Seen() Seen {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen()
}

func (s *Sink) seen() Seen {
	leases := make(map[netip.Prefix]Lease, len(s.leases))
	maps.Copy(leases, s.leases)
	return Seen{leases, append([]*ingestv1.Link(nil), s.links...), append([]*ingestv1.End(nil), s.ends...), append([]string(nil), s.steps...), s.resyncs, s.begun}
}

// Await waits until the given function returns true for the sink's contents. If ctx ends first, Await returns an error. The error begins with
// the string argument, and lists the steps that the sink has received.
func (s *Sink) Await(ctx context.Context, what string, so func(Seen) bool) error {
	for {
		s.mu.Lock()
		seen, changed := s.seen(), s.changed
		s.mu.Unlock()
		if so(seen) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%s: %w; steps: %v", what, ctx.Err(), seen.Steps)
		}
	}
}
