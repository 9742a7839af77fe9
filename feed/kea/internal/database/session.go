package database

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// clusterPatience is how long a session waits for the cluster to take a message. Meanwhile the server must keep its log, and perhaps a snapshot.
const clusterPatience = sqllog.Patience / 2

var errClusterStalls = errors.New("the cluster takes no changes, so the agent has left the database, which would have to keep its log")

// session is one unbroken read of the log. Its goroutines follow the log, answer the looks, make the resyncs, and watch the other hosts.
type session struct {
	*Input // outlives the session

	patient bool // the last session has ended by a timeout: see openSnapshot
	send    input.Send
	login   sqllog.Login
	host    candidate
	conn    sqllog.Conn

	noLeaseCommands bool // Kea lacks the hook lease_cmds; only CatchUp uses it

	looks       look.Requests[bool]
	position    atomic.Uint64 // all commits up to this sqllog.Position were sent
	moved       input.Signal  // raised when position grows
	firstResync time.Duration // how long it took; 0 until it has begun

	mu    sync.Mutex // also held while the table's rows are sent, which keeps them in order
	table *table
}

// run reads the database until ctx ends, or until the log cannot be trusted.
func (s *session) run(ctx context.Context) (err error) {
	family, err := s.learnFamily(ctx)
	if err != nil {
		return err
	}
	s.past.useFamily(family)
	s.table = newTable(family, s.past, s.report)
	if s.login, err = s.config.readLogin(s.kea.Log); err != nil {
		return err
	}
	host, err := connect(ctx, s.login, family)
	if err != nil {
		return err
	}
	s.host, s.conn = host, host.conn
	defer s.conn.Close()
	if err := s.past.checkReturn(host.server, s.login.Kind); err != nil {
		return err
	}
	s.resync.Clear()
	snapshot, err := s.beginFirstResync(ctx)
	if err != nil {
		return err
	}
	defer snapshot.Close()

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return snapshot.Follow(ctx, &follower{s, ctx}) })
	group.Go(func() error { return s.answerLooks(ctx) })
	group.Go(func() error { return s.watchHosts(ctx, host.server) })
	group.Go(func() error { return s.makeResyncs(ctx, snapshot) })
	err = group.Wait()
	s.current.Store(nil)
	s.past.position, s.past.stopped = s.reached(), errors.Is(err, sqllog.ErrStopped)
	if errors.As(err, new(*sqllog.DoubtError)) {
		s.past.seen.Add(loss.Replaced, err.Error())
	}
	return fmt.Errorf("%s: %w", s.past.server.Address, err)
}

func (s *session) reached() sqllog.Position { return sqllog.Position(s.position.Load()) }

// pass passes a message to the sender.
func (s *session) pass(ctx context.Context, m input.Message) error {
	ctx, cancel := context.WithTimeoutCause(ctx, clusterPatience, errClusterStalls)
	defer cancel()
	return s.send(ctx, m)
}

// passChanges passes on the changes and the unreadable rows that the table has collected. The caller holds mu.
func (s *session) passChanges(ctx context.Context) error {
	if rows := s.table.takeRows(); len(rows) > 0 {
		if err := s.pass(ctx, input.Changes{Rows: rows}); err != nil {
			return err
		}
	}
	gap := s.table.gap
	if s.table.gap = (input.Gap{}); len(gap.Unread) == 0 {
		return nil
	}
	return s.pass(ctx, gap)
}

// commit ends the table's transaction, and passes on its rows. The caller holds mu.
func (s *session) commit(ctx context.Context) error {
	for s.table.commitSome() {
		if err := s.passChanges(ctx); err != nil {
			return err
		}
	}
	return s.passChanges(ctx)
}

// follower is the sqllog.Handler of a session.
type follower struct {
	*session
	ctx context.Context
}

func (f *follower) Change(c *sqllog.Change) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.table.applyChange(c); err != nil || len(f.table.rows) < batchRows && len(f.table.gap.Unread) == 0 {
		return err
	}
	return f.passChanges(f.ctx)
}

func (f *follower) Commit() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.commit(f.ctx)
}

func (f *follower) Reach(p sqllog.Position) {
	if p > f.reached() {
		f.position.Store(uint64(p))
		f.moved.Raise()
	}
}
