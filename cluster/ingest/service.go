package ingest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Limits of a session.
const (
	maxBytesInFlight = 4 << 20         // octets of batches taken and not yet acknowledged
	minBytesInFlight = 256 << 10       // lower limit of the same when there are many sessions: at least one batch
	allBytesInFlight = 32 << 20        // octets shared by all sessions: as much as the log accepts at once
	maxInFlight      = 64              // batches proposed and not yet acknowledged
	sweepLimit       = 16384           // bindings that one tick handles while a session waits for a sweep
	leaderHold       = 7 * time.Second // how long a session waits for a leader
	maxSessions      = 2048            // sessions at once on a node
	retryPause       = 20 * time.Millisecond
)

// Node is the part of *cluster.Node that the ingest service uses.
type Node interface {
	forward.Node
	// Propose queues a log entry. Entries proposed from one goroutine stay in order. After cluster.ErrNotLeader or cluster.ErrBusy, the entry
	// is certainly not in the log.
	Propose(ctx context.Context, entry []byte) (*cluster.Pending, error)
	Admit(ctx context.Context, changes int, backlog bool) (proposed func(*cluster.Pending), err error)
	Now() binding.Time
	LeaderTime() binding.Time
	AwaitsNews() bool
}

// Sessions is the part of the state machine (*fsm.FSM) that the ingest service uses.
type Sessions interface {
	// Session returns the sequence number of the newest applied batch in a source's epoch. The result "known" is false if the epoch is unknown.
	Session(source string, epoch uint64) (applied uint64, known bool)
	// Sources returns the state of every source that has sent leases to the cluster.
	Sources() []fsm.SourceState
	View() *store.View
	Clock() binding.Time
	Level() uint32
	Family(source string) binding.Family
	CheckRoom(source string, st store.Statement) error
	Conflicts() store.Conflicts
	comparer
}

// Dialer provides gRPC connections to other nodes. *rpc.Pool implements it.
type Dialer interface {
	// Conn returns a connection to a node's gRPC address. The dialer owns the connection: the caller must not close it.
	Conn(addr string) (*grpc.ClientConn, error)
}

// Service is a node's gRPC ingest service, which receives leases from feeders.
type Service struct {
	ingestv1.UnimplementedIngestServer
	ingestv1.UnimplementedProofsServer
	node     Node
	sessions Sessions
	dialer   Dialer
	log      *slog.Logger
	metrics  *Metrics
	reports  *reports
	local    localSessions
	first    firstSession
	packer   fsm.Packer
	open     atomic.Int64
	hold     time.Duration   // how long to wait for a leader: leaderHold
	patience time.Duration   // how often a session that waits for its turn is reassured: reassureEvery
	gap      time.Duration   // without a leader for this long, the changes that agents held are old: heldLong
	running  context.Context // ends when Stop is called
	stop     context.CancelCauseFunc
}

// New returns an ingest service for the node. If log is nil, nothing is logged. If metrics is nil, no metrics are exported.
func New(node Node, sessions Sessions, dialer Dialer, log *slog.Logger, metrics *Metrics) *Service {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if metrics == nil {
		metrics = NewMetrics(nil)
	}
	running, stop := context.WithCancelCause(context.Background())
	reports := newReports(log, sessions)
	metrics.reports.Store(reports)
	return &Service{node: node, sessions: sessions, dialer: dialer, log: log, metrics: metrics, reports: reports,
		local: localSessions{all: map[string]map[*localSession]struct{}{}}, hold: leaderHold, gap: heldLong,
		patience: reassureEvery, running: running, stop: stop}
}

// Stop ends all feeder sessions, including any that start later. The feeders then reconnect to another node.
func (s *Service) Stop() { s.stop(fmt.Errorf("this node is stopping: %w", cluster.ErrNotLeader)) }

// Feed serves one session of a feeder. If this node is not the leader, it forwards the session to the leader.
func (s *Service) Feed(stream ingestv1.Ingest_FeedServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	hello := first.GetHello()
	if hello == nil {
		return status.Error(codes.InvalidArgument, "the first request must be a Hello")
	}
	session := fsm.Session{Source: hello.GetSource(), Epoch: hello.GetEpoch(), Sequence: 1}
	if err := session.Validate(); err != nil {
		return fmt.Errorf("hello: %w", err)
	}
	defer s.open.Add(-1)
	if n := s.open.Add(1); n > maxSessions {
		return status.Errorf(codes.ResourceExhausted, "this node already has %d sessions, the most that it accepts", maxSessions)
	}
	s.metrics.sessions.Inc()
	defer s.metrics.sessions.Dec()
	if err := s.lead(stream, hello, session); err != nil {
		return fmt.Errorf("session of source %q: %w", session.Source, err)
	}
	return nil
}

// notStartedError marks a session that failed before anything was sent to the feeder. The session can be retried with another leader, and the
// feeder does not notice.
type notStartedError struct{ error }

func (e notStartedError) Unwrap() error { return e.error }

// lead finds the leader and runs a feeder's session with it. If that node has lost leadership before the session starts, lead retries with the
// next leader, for at most s.hold. A forwarded session fails at once instead, and the forwarding node retries.
func (s *Service) lead(stream ingestv1.Ingest_FeedServer, hello *ingestv1.Hello, session fsm.Session) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	defer context.AfterFunc(s.running, func() { cancel(context.Cause(s.running)) })()
	for until := time.Now().Add(s.hold); ; {
		changed := s.node.LeaderChanged()
		leader, err := forward.Await(ctx, s.node, hello.GetForwarded(), time.Until(until))
		if err != nil {
			return err
		}
		err = s.runWithLeader(ctx, leader, stream, hello, session)
		if _, mayRetry := errors.AsType[notStartedError](err); !mayRetry || hello.GetForwarded() || ctx.Err() != nil || time.Now().After(until) {
			return err
		}
		s.log.Debug("cannot start a session with this leader; trying the next", "source", session.Source, "error", err)
		again := time.NewTimer(retryPause)
		select {
		case <-changed:
		case <-again.C:
		case <-ctx.Done():
		}
		again.Stop()
	}
}

// runWithLeader runs a feeder's session with one leader: here if leader is empty.
func (s *Service) runWithLeader(ctx context.Context, leader string, stream ingestv1.Ingest_FeedServer, hello *ingestv1.Hello, session fsm.Session) error {
	ctx, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		s.watch(ctx, cancel, leader)
	}()
	defer func() {
		cancel(nil)
		<-watched
	}()
	if leader != "" {
		return s.forward(ctx, stream, hello, leader)
	}
	return s.serve(ctx, stream, session, hello)
}

// watch ends a feeder's session when the leader that it was begun with no longer leads.
func (s *Service) watch(ctx context.Context, cancel context.CancelCauseFunc, leader string) {
	for {
		changed := s.node.LeaderChanged()
		if now, ok := forward.Leader(s.node); !ok || now != leader {
			cancel(fmt.Errorf("the leader changed: %w", cluster.ErrNotLeader))
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// source returns the state of the named source, or the zero value if the source is unknown.
func (s *Service) source(name string) fsm.SourceState {
	for _, x := range s.sessions.Sources() {
		if x.Name == name {
			return x
		}
	}
	return fsm.SourceState{}
}

// awaitSweep ends the leases that the newest complete resync of a source no longer had, and returns the state of the source after that. The
// leader would do this at its next ticks; here it is done immediately, so that the feeder need not wait. While the leader still waits for
// agents after an outage, nothing is ended here: the ticks would also end leases that agents are about to renew. The leader then does it
// before any node answers relays.
func (s *Service) awaitSweep(ctx context.Context, source string) (fsm.SourceState, error) {
	for {
		x := s.source(source)
		if !x.Sweeping || s.node.AwaitsNews() {
			return x, nil
		}
		proposed, err := s.node.Admit(ctx, s.sweepWork(), true)
		if err != nil {
			return x, err
		}
		tick, err := s.node.Propose(ctx, fsm.AppendTick(nil, sweepLimit))
		proposed(tick)
		if err != nil {
			return x, err
		}
		if _, err := tick.Wait(ctx); err != nil {
			return x, err
		}
	}
}
