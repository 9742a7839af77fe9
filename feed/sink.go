package feed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/internal/loss"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// errTooLarge is the reason for refusing a change that is larger than MaxBatchOctets.
var errTooLarge = errors.New("too large for a batch")

// bufferPool reuses the buffers of acknowledged batches. It implements mem.BufferPool, so a buffer returns to the pool only when neither the window nor
// gRPC needs the buffer.
type bufferPool struct {
	octets int
	pool   sync.Pool
}

func newBufferPool(octets int) *bufferPool { return &bufferPool{octets: octets} }

// Get returns an empty buffer with room for a batch. It ignores the requested length.
func (p *bufferPool) Get(int) *[]byte {
	if b, ok := p.pool.Get().(*[]byte); ok {
		return b
	}
	b := make([]byte, 0, p.octets)
	return &b
}

// Put takes back the buffer of a batch. A buffer that a large change has grown is left to the garbage collector.
func (p *bufferPool) Put(b *[]byte) {
	if cap(*b) <= 2*p.octets {
		*b = (*b)[:0]
		p.pool.Put(b)
	}
}

// sink encodes the changes of a source and groups them into batches.
type sink struct {
	config          Config
	window          *window
	bodies          *bufferPool
	now             func() time.Time
	onRefused       func(c *ingestv1.Change, err error)
	onChanges       func(at time.Time) // called for each batch of changes
	onLeaseChanges  func()             // called for each batch that has leases or ends and is not part of a resync; may be nil in tests
	expectCalled    bool
	clock           *clockCheck // detects that a clock was set; may be nil in tests
	family          *sourceFamily
	onSourceFailure func()        // called when the source has failed and will be restarted
	onNoResync      func()        // called when the source announces that it makes no resync
	leftOut         *look.LeftOut // the leases that the cluster has refused; may be nil in tests

	subnets *subnets

	checkName func() error // ends the epoch if the server's name has changed; may be nil in tests

	body       *[]byte   // the batch being filled; nil before its first change
	taken      time.Time // the reference time of the ages in the current batch
	tally      tally
	takenIsSet bool // whether taken is valid for the next change
	urgent     bool // whether the current batch has more than renewals
	sent       sentLeases

	loss *loss.Record // the agent's record of undelivered changes; it is shared by all epochs

	resync       Statement // the description of the newest resync
	oldest       *int64    // time of the server's oldest transaction, from DataSince; nil if unknown
	expiredUntil int64     // from ExpiredUntil; 0 if unknown
	familyErr    error     // set if the source has sent a change of the other family; the current resync must then not end
	resyncing    bool
	trustsClock  bool // whether the current resync relies on the clocks; if a clock is set meanwhile, the resync fails with errClockSet
}

// Expect begins the progress stage that counts acknowledged leases, with their expected number.
func (s *sink) Expect(changes int64) {
	s.expectCalled = true
	s.config.Progress.Stage("feed "+s.config.Source, "leases", changes)
}

// EndResync sends the end of a resync, after the pending changes. It returns errClockSet if a clock was set since the resync began: then the
// source must start again.
func (s *sink) EndResync(ctx context.Context) error {
	if err := s.Flush(ctx); err != nil {
		return err
	}
	s.expectCalled = false
	if s.familyErr != nil {
		return s.familyErr
	}
	if s.trustsClock && s.clock.doubtful() {
		return errClockSet
	}
	now := s.now()
	if !s.resync.Lost && !s.resync.All {
		s.resync.Lost = s.loss.DecideUndelivered(s.resync.Memory, now)
	}
	body := s.resync.encodeEnd(now, s.oldest, s.expiredUntil)
	s.oldest, s.expiredUntil, s.resyncing = nil, 0, false
	end := &batch{content: resyncEnd, body: mem.SliceBuffer(body), taken: now, tally: tally{resyncs: 1}, lost: s.resync.Lost, memory: s.resync.Memory}
	if err := s.window.push(ctx, end); err != nil {
		return err
	}
	s.loss.ForgetUndelivered()
	s.subnets.endResync()
	return nil
}

// Now returns when the current batch was begun.
func (s *sink) Now() time.Time {
	if !s.takenIsSet {
		s.taken, s.takenIsSet = s.now(), true
	}
	return s.taken
}

// Change appends c to the batch being filled, and pushes the batch when it is full.
func (s *sink) Change(ctx context.Context, c *ingestv1.Change) error {
	if err := s.family.claim(FamilyOf(c)); err != nil {
		s.familyErr = err
		return err
	}
	if s.leftOut != nil && s.leftOut.Any() {
		s.leftOut.Remove(prefixOf(c))
	}
	taken := s.Now()
	if s.loss.HasUndelivered() {
		s.loss.NoteSent(prefixOf(c), versionOf(c, taken))
	}
	lease, lease4 := c.GetUpsert(), c.GetUpsert4()
	var size int
	switch {
	case lease != nil && utf8.ValidString(lease.LinkName):
		s.clock.recordLifetime(lease.Valid)
		size = ingestv1.UpsertSize(lease)
	case lease4 != nil && utf8.ValidString(lease4.LinkName):
		s.clock.recordLifetime(lease4.Valid)
		size = ingestv1.Upsert4Size(lease4)
	default: // the generated code returns the error for a name that is not UTF-8
		lease, lease4, size = nil, nil, proto.Size(c)
		s.subnets.note(c)
	}
	need := protowire.SizeTag(fieldChanges) + protowire.SizeBytes(size)
	if need > MaxBatchOctets {
		s.onRefused(c, fmt.Errorf("%d octets encoded, the limit is %d: %w", need, MaxBatchOctets, errTooLarge))
		return nil
	}
	if s.body != nil && len(*s.body)+need > s.config.BatchOctets {
		if err := s.Flush(ctx); err != nil {
			return err
		}
		s.taken, s.takenIsSet = taken, true // the age in c was taken before the flush
	}
	if s.body == nil {
		s.body = s.bodies.Get(0)
	}
	body := protowire.AppendTag(*s.body, fieldChanges, protowire.BytesType)
	body = protowire.AppendVarint(body, uint64(size))
	switch {
	case lease != nil:
		body = ingestv1.AppendUpsert(body, lease)
	case lease4 != nil:
		body = ingestv1.AppendUpsert4(body, lease4)
	default:
		var err error
		if body, err = (proto.MarshalOptions{UseCachedSize: true}).MarshalAppend(body, c); err != nil {
			s.onRefused(c, err)
			return nil
		}
	}
	*s.body = body
	s.tally.count(c)
	full := s.tally.changes() >= s.config.BatchChanges
	if s.urgent = !s.sent.note(c, taken) || s.urgent || full; full {
		return s.Flush(ctx)
	}
	return nil
}

// Flush pushes the batch being filled, if there is anything in it.
func (s *sink) Flush(ctx context.Context) error {
	s.takenIsSet = false
	if s.body == nil || len(*s.body) == 0 {
		return nil
	}
	b := &batch{content: changes, body: s.takeBody(), tally: s.tally, taken: s.taken, mayWait: !s.urgent, altered: s.sent.altered, memory: s.resync.Memory}
	s.tally, s.urgent, s.sent.altered = tally{}, false, nil
	s.onChanges(s.taken)
	if s.onLeaseChanges != nil && !s.resyncing && b.tally.leases+b.tally.ends > 0 {
		s.onLeaseChanges()
	}
	return s.window.push(ctx, b)
}

// takeBody returns the body of the current batch. A small body is copied: thousands of them may wait while the cluster is unreachable, and each
// would otherwise hold a full-size buffer.
func (s *sink) takeBody() mem.Buffer {
	if 2*len(*s.body) < cap(*s.body) {
		small := bytes.Clone(*s.body)
		*s.body = (*s.body)[:0]
		return mem.SliceBuffer(small)
	}
	full := mem.NewBuffer(s.body, s.bodies)
	s.body = nil
	return full
}

// Receipt flushes, and returns a channel that is closed when all earlier changes are acknowledged.
func (s *sink) Receipt(ctx context.Context) (<-chan struct{}, error) {
	defer s.window.hurry()
	return s.UnhurriedReceipt(ctx)
}

// HoldsRenewals implements Sink.
func (s *sink) HoldsRenewals() bool { return s.window.holds() }

// UnhurriedReceipt implements Sink.
func (s *sink) UnhurriedReceipt(ctx context.Context) (<-chan struct{}, error) {
	if err := s.Flush(ctx); err != nil {
		return nil, err
	}
	return s.window.receipt(), nil
}

// SourceFailed implements Sink.
func (s *sink) SourceFailed() { s.onSourceFailure() }
