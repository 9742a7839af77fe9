package ingest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/shell"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// localSession is a feeder's session on the leader. One goroutine receives batches, a second proposes them, and the gRPC handler's goroutine
// waits for the results and acknowledges them, all in order. The time that a batch waits here is added to the ages of its leases.
type localSession struct {
	service  *Service
	stream   ingestv1.Ingest_FeedServer
	session  fsm.Session
	arrivals chan arrival        // closed when no more batches come
	flights  chan pendingBatch   // closed when no more are proposed
	limit    int64               // octets of batches that may be taken and not yet acknowledged
	room     *semaphore.Weighted // how many of these octets are still free
	taken    atomic.Int64        // and how many are not
	convert  converter           // only the proposing goroutine uses it
	refused  uint64              // bindings of a virtual network so far
	hello    string              // the agent's name from the Hello; if empty, the first report gives it
	server   serverName
	instance *string // the instance name from the first report; reports.mu guards it
	gone     bool    // whether the session has ended; reports.mu guards it
	reported bool    // whether a report has come; reports.mu guards it
	progress progress
	transit  transit

	family    binding.Family // of the Hello or of the first change; binding.AnyFamily until then. Only the proposing goroutine uses it
	settled   bool           // whether the source was seen to have that family; likewise
	resyncing bool           // whether a resync has begun in this session, and not ended; likewise
	hasListed bool           // whether the epoch's newest resync has ended, also in an earlier session; likewise
	ipv4      atomic.Bool    // whether the session is known to be of an IPv4 source
	assurance assurance
	looks     looks
	began     time.Time
	since     binding.Time  // cluster time when the session began, at least 1
	ended     chan struct{} // closed when the session has ended

	beganAlone bool // whether the source had no other feeder at the begin

	serverIsDown atomic.Bool // whether the agent's newest report says that its DHCP server has stopped or cannot be read

	again   atomic.Bool // whether the feeder must send a resync
	ignored atomic.Bool // whether the store has ignored a resync of this session, because too many were open

	ack     *ingestv1.Ack // the next acknowledgement to send; nil if there is none
	rewound bool          // whether the feeder was asked to rewind and has not yet

	ackedSequence, ackedIndex uint64       // of the last acknowledgement, or of the Welcome
	seenEntry                 binding.Time // the time of the newest log entry at the last call of reassure
	waited                    bool         // whether a batch waited at that call, and none was applied since
}

// arrival is a batch that is to be proposed.
type arrival struct {
	pendingBatch
	batch *ingestv1.RawBatch
	sent  time.Time
}

func newLocalSession(s *Service, stream ingestv1.Ingest_FeedServer, session fsm.Session, instance string) *localSession {
	limit := sessionLimit(s.open.Load())
	return &localSession{service: s, stream: stream, session: session, hello: clip(instance, maxInstance),
		arrivals: make(chan arrival, ingestv1.MaxBatchesInFlight), flights: make(chan pendingBatch, maxInFlight), limit: limit, room: semaphore.NewWeighted(limit),
		looks: looks{due: make(chan struct{}, 1)}, began: time.Now(), since: max(s.node.Now(), 1), ended: make(chan struct{}),
		transit: transit{hello: time.Now()}, convert: converter{packer: &s.packer}}
}

// sessionLimit returns how many octets a new session may have in flight, given the number of sessions including the new one. The limit stays
// fixed, and feeders obey it. So each batch is received at once and its age is known, and a thousand feeders that connect together do not use
// a thousand times the memory.
func sessionLimit(sessions int64) int64 {
	return min(max(allBytesInFlight/max(sessions, 1), minBytesInFlight), maxBytesInFlight)
}

// serve runs a feeder's session on this node, which is the leader. The Welcome acknowledges all batches applied so far. So serve looks up the
// newest applied batch first, and then waits for the end of a sweep, as for any other acknowledgement.
func (s *Service) serve(ctx context.Context, stream ingestv1.Ingest_FeedServer, session fsm.Session, hello *ingestv1.Hello) error {
	applied, known := s.sessions.Session(session.Source, session.Epoch)
	source, err := s.awaitSweep(ctx, session.Source)
	if err != nil {
		return notStartedError{fmt.Errorf("wait until leases missing from an earlier resync are removed: %w", err)}
	}
	if err := s.awaitFormerScripts(ctx, session, known, source); err != nil {
		return notStartedError{fmt.Errorf("wait for other scripts of the source: %w", err)}
	}
	l := newLocalSession(s, stream, session, hello.GetInstance())
	l.ackedSequence = applied
	l.chooseName(hello)
	if err := l.checkRoom(); err != nil {
		return err
	}
	if err := l.greet(hello.GetFamily()); err != nil {
		return err
	}
	l.assurance.resumed.Store(known && !ingestv1.OfAgent(session.Epoch)) // an agent's reports show whether its resync is complete
	l.progress.begin(known, s.fedLately(session.Source), time.Now())
	l.looks.takes = hello.GetLooks()
	defer close(l.ended)
	others := s.local.begin(l)
	defer s.local.end(l)
	welcome := &ingestv1.Welcome{AppliedSequence: applied, MaxBytesInFlight: uint32(l.limit), TakesReports: true, TakesIpv4: true,
		MayHold: l.decideHolding(ctx, others)}
	v := s.sessions.View()
	welcome.ResyncMemory = v.ResyncMemory(session.Source, session.Epoch)
	l.hasListed = v.HasBegun(session.Source, session.Epoch) && !v.Stating(session.Source, session.Epoch, math.MaxInt64)
	v.Release()
	if err := stream.Send(&ingestv1.FeedResponse{Response: &ingestv1.FeedResponse_Welcome{Welcome: welcome}}); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // the other goroutines stop at their next step
	defer s.reports.end(l)
	received, proposed := make(chan error, 1), make(chan error, 1)
	go func() { // only the end of the call interrupts Recv
		received <- l.receive(ctx)
		close(l.arrivals)
	}()
	go func() {
		proposed <- l.propose(ctx)
		close(l.flights)
	}()
	if err := l.acknowledge(ctx); err != nil {
		return err
	}
	if err := <-proposed; err != nil {
		return err
	}
	return <-received
}

// receive reads a feeder's batches and reports until the feeder closes its side or an error occurs. Batches that were already received are
// still proposed.
func (l *localSession) receive(ctx context.Context) error {
	for {
		r := new(ingestv1.RawRequest)
		err := l.stream.RecvMsg(r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := l.take(ctx, r, time.Now()); err != nil {
			return err
		}
	}
}

// take keeps a feeder's report or proof, or accepts its batch, which came at the time received. It must not wait while the feeder keeps to its
// limit: the next batches would grow older on the way, and not every feeder tells for how long.
func (l *localSession) take(ctx context.Context, r *ingestv1.RawRequest, received time.Time) error {
	if report := r.GetReport(); report != nil {
		l.progress.heard(away(report), received)
		l.heard(report, received)
		l.serverIsDown.Store(isServerDown(report))
		l.service.reports.take(l, report)
		if l.again.Load() { // it may have no change to send for a long time
			return status.Error(codes.FailedPrecondition, "the cluster asks for a resync: the source sends all its leases again")
		}
		return nil
	}
	sinceHello := time.Duration(min(r.GetSentMs(), maxAge)) * time.Millisecond
	sent := l.transit.dateRequest(sinceHello, received)
	if looked := r.GetLooked(); looked != nil {
		return l.takeLooked(looked, sinceHello)
	}
	batch := r.GetBatch()
	if batch == nil {
		return status.Error(codes.InvalidArgument, "every request after the Hello must be a Batch, a Report or a Looked")
	}
	l.progress.took(batch, received)
	octets := min(max(int64(proto.Size(batch)), l.limit/ingestv1.MaxBatchesInFlight), l.limit)
	a := arrival{pendingBatch{sequence: batch.GetSequence(), octets: octets, sweep: batch.GetResyncEnd() != nil}, batch, sent}
	if err := l.room.Acquire(ctx, octets); err != nil {
		return fmt.Errorf("wait for room for batch %d: %w", a.sequence, context.Cause(ctx))
	}
	l.taken.Add(octets)
	select {
	case l.arrivals <- a: // does not block: its room is reserved
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (l *localSession) unknown() error {
	return status.Errorf(codes.FailedPrecondition, "the cluster no longer knows epoch %016x of source %q: start a new epoch with a resync", l.session.Epoch, l.session.Source)
}

// propose proposes the received batches until there are no more, or one is invalid. Batches that were already proposed are still acknowledged.
func (l *localSession) propose(ctx context.Context) (err error) {
	var last *cluster.Pending
	for a := range l.arrivals {
		if a.sweep {
			if a.before, err = l.countBindingsAfter(ctx, last); err != nil {
				return err
			}
		}
		if last, err = l.proposeBatch(ctx, a); err != nil {
			return err
		}
		a.pending, a.recent = last, l.progress.happens
		select {
		case l.flights <- a.pendingBatch:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// countBindingsAfter returns how many bindings the source has when the batch last is applied. last may be nil.
func (l *localSession) countBindingsAfter(ctx context.Context, last *cluster.Pending) (uint64, error) {
	if last != nil {
		select {
		case <-last.Done():
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	return l.service.source(l.session.Source).Bindings, nil
}

// entry makes the log entry of a feeder's batch.
func (l *localSession) entry(batch *ingestv1.RawBatch, sent time.Time) ([]byte, error) {
	s := l.session
	s.Sequence = batch.GetSequence()
	if l.family != binding.AnyFamily && !l.settled { // a session of the other family may have been the first to feed a new source
		if err := l.setFamily(l.family); err != nil {
			return nil, err
		}
	}
	var entry []byte
	var err error
	switch {
	case len(batch.GetChanges()) > 0 && batch.GetContent() != nil:
		return nil, status.Errorf(codes.InvalidArgument, "batch %d has both changes and a resync", s.Sequence)
	case len(batch.GetChanges()) > 0:
		held := int64(batch.GetHeldMs()) + time.Since(sent).Milliseconds()
		l.convert.now, l.convert.level = 0, fsm.SwitchesAt(l.service.sessions.Level())
		if l.hasListed {
			l.convert.now = l.service.node.Now()
		}
		var changes []byte
		if changes, err = join(batch.GetChanges()); err == nil {
			if entry, err = l.convert.entry(s, changes, held); err == nil {
				if err := l.checkFamily(l.convert.changes); err != nil {
					return nil, err
				}
				l.progress.looked(l.convert.changes)
			}
			l.count()
		}
	case batch.GetResyncBegin().GetAll() && ingestv1.OfCommand(s.Epoch) && l.service.countsAgent(s.Source):
		return nil, l.refuseSession(ingestv1.RefusalHasAgent, fmt.Sprintf("source %q has an agent, whose leases this list would end: "+
			"use another --source. Only if its agents are gone for good, first run: %s", s.Source, shell.Command("leasehold sources retire %s", s.Source)))
	case batch.GetResyncBegin() != nil:
		entry, err = l.begin(s, batch.GetResyncBegin())
	case batch.GetResyncEnd() != nil:
		entry, err = l.end(s, batch.GetResyncEnd())
	default:
		return nil, status.Errorf(codes.InvalidArgument, "batch %d has no content", s.Sequence)
	}
	if err != nil {
		l.service.metrics.invalid.Inc()
		return nil, refusal(s.Sequence, err)
	}
	return entry, nil
}

// begin makes the log entry that begins a resync.
func (l *localSession) begin(s fsm.Session, b *ingestv1.ResyncBegin) ([]byte, error) {
	st := store.Statement{Agent: l.agent(), Memory: b.GetMemory(), Links: b.GetLinks(), All: b.GetAll(), Host: l.server.host,
		IPv4: l.family == binding.IPv4, Copy: b.GetCopy()}
	// A resync with the flag Once can end the state "in doubt" of a source. A command's resync gets this flag only if no agent of the source is connected.
	// A connected agent may be unable to keep up with its server, and then the source must stay in doubt.
	st.Once = ingestv1.OfCommand(s.Epoch) && !l.service.local.hasAgent(s.Source)
	return fsm.AppendStatementBegin(nil, s, st)
}

// end makes the log entry that ends a resync.
func (l *localSession) end(s fsm.Session, b *ingestv1.ResyncEnd) ([]byte, error) {
	return fsm.AppendStatementEnd(nil, s, store.StatementEnd{Now: b.GetNow(), Dated: b.DataAge != nil, DataAge: b.GetDataAge(),
		LongestLease: b.GetLongestLease(), Lost: b.GetLost()})
}

// count updates the metrics for a feeder's batch that became a log entry, and logs the first refused lease of a virtual
// network.
func (l *localSession) count() {
	c := &l.convert
	l.service.metrics.converted(c)
	if c.refused > 0 && l.refused == 0 {
		l.service.log.Warn("cannot store leases of a virtual network (OPTION_VSS, RFC 6607); skipping and counting them",
			"source", l.session.Source, "binding", c.refusedKey.String(), "metric", MetricRefused)
	}
	l.refused += c.refused
}
