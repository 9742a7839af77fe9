package database

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// snapshotPause is the time after a snapshot has failed, while the log goes on, until the next attempt.
const snapshotPause = 30 * time.Second

// A resync lists a snapshot while the log goes on. So no change waits for it, and the server need not keep its log meanwhile. A row that the log
// has changed since the Begin is left out of the list. For all other rows, the snapshot and the log agree.

// beginFirstResync takes the snapshot at which the log begins, and sends the Begin.
func (s *session) beginFirstResync(ctx context.Context) (sqllog.Snapshot, error) {
	b, loads, err := s.describeKea(ctx, s.login)
	if err != nil {
		return nil, err
	}
	s.compareAddress()
	snapshot, err := s.openSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	server, err := s.describeServer(ctx) // after the snapshot, so that it shows a TRUNCATE that came before
	if err == nil {
		s.past.meetServer(server, snapshot.Position(), s.kea.Log)
		s.position.Store(uint64(snapshot.Position()))
		err = s.sendBegin(ctx, b, loads, server)
	}
	if err != nil {
		snapshot.Close()
		return nil, err
	}
	s.problems.Put(unreadable.With(""))
	s.kea.Log.Info("reading Kea's database", "server", server.Address, "database", s.login.Database, "table", nameTable(s.past.family))
	return snapshot, nil
}

// openSnapshot may have to wait for the transactions of other programs. The first attempt gives up soon, so that the operator sees the reason.
func (s *session) openSnapshot(ctx context.Context) (sqllog.Snapshot, error) {
	timeout := answerTimeout
	if s.patient {
		timeout = 10 * time.Minute
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.conn.OpenSnapshot(ctx)
}

func (s *session) describeServer(ctx context.Context) (sqllog.Server, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return s.conn.Describe(ctx)
}

func (s *session) sendBegin(ctx context.Context, b *input.Begin, loads uint64, server sqllog.Server) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.past.seen.Flush(func(m input.Message) error { return s.pass(ctx, m) }); err != nil {
		return err
	}
	s.past.describe(b, server, s.login.Database)
	s.table.beginList()
	if err := s.pass(ctx, b); err != nil {
		return err
	}
	s.loads.Store(loads)
	return nil
}

// makeResyncs completes the first resync, and then makes another one for each request.
func (s *session) makeResyncs(ctx context.Context, first sqllog.Snapshot) error {
	began := time.Now()
	err := s.list(ctx, first)
	s.firstResync = time.Since(began)
	for err == nil {
		if err = s.endResync(ctx); err != nil {
			break
		}
		s.current.Store(s)
		select {
		case <-s.resync:
			err = s.listAgain(ctx)
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

// listAgain begins a resync, and lists a new snapshot. If it gets no snapshot, the log goes on, and it tries again later. New links of
// Kea end each wait, because queries need them. A scheduled resync does not, or a slow snapshot would never be taken.
func (s *session) listAgain(ctx context.Context) error {
	for s.patient = false; ; {
		s.resync.Clear()
		s.newLinks.Clear()
		b, loads, err := s.describeKea(ctx, s.login)
		if err != nil {
			return err
		}
		s.compareAddress()
		server, err := s.describeServer(ctx)
		if err != nil {
			return s.explainEnd(ctx, err)
		}
		if err := s.sendBegin(ctx, b, loads, server); err != nil {
			return err
		}
		if err := s.awaitLook(ctx); err != nil {
			return err
		}
		sent := s.reached() // all that was sent before the Begin must be in the snapshot
		snapshot, err := s.openUnlessAsked(ctx)
		if errors.Is(err, errAskedAgain) {
			continue
		}
		if err == nil && snapshot.Position() >= sent {
			defer snapshot.Close()
			if err := s.awaitLook(ctx); err != nil { // no older change may follow a row of the snapshot
				return err
			}
			return s.list(ctx, snapshot)
		}
		if s.patient = true; err == nil { // the server waits for a replica between its log and its tables
			snapshot.Close()
			err = errors.New("it lacks commits that are in the log")
		}
		if ctx.Err() == nil {
			s.kea.Log.Warn("cannot take a snapshot of Kea's database; changes still arrive", "error", err, "wait", snapshotPause)
			s.noteNoSnapshot(err)
		}
		select {
		case <-time.After(snapshotPause):
		case <-s.newLinks:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

var errAskedAgain = errors.New("another resync is due")

// openUnlessAsked is openSnapshot, but gives up with errAskedAgain when s.newLinks is raised.
func (s *session) openUnlessAsked(ctx context.Context) (sqllog.Snapshot, error) {
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	group.Go(func() {
		select {
		case <-s.newLinks:
			cancel(errAskedAgain)
		case <-ctx.Done():
		}
	})
	snapshot, err := s.openSnapshot(ctx)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return snapshot, nil
}

func (s *session) noteNoSnapshot(err error) {
	s.problems.Put(noSnapshot.With("the last snapshot of Kea's database has failed, and the agent tries again: " + oneLine(err)))
}

// list sends the rows of a snapshot.
func (s *session) list(ctx context.Context, snapshot sqllog.Snapshot) error {
	batch, asked := newListBatch(s.past.family), time.Now()
	flush := func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if err := s.pass(ctx, input.Snapshot{Rows: s.table.applyList(batch, asked), Asked: asked}); err != nil {
			return err
		}
		return s.passChanges(ctx)
	}
	err := snapshot.List(ctx, func(values sqllog.Values) error {
		if batch.add(values) < batchRows {
			return nil
		}
		return flush()
	})
	if errors.Is(err, errClusterStalls) {
		return err
	} else if err != nil {
		if ctx.Err() == nil {
			s.noteNoSnapshot(err)
		}
		return s.explainEnd(ctx, fmt.Errorf("read the snapshot: %w", err))
	}
	s.problems.Put(noSnapshot.With(""))
	return flush()
}

// endResync sends the End of a resync whose snapshot was listed, as soon as nothing speaks against it.
func (s *session) endResync(ctx context.Context) error {
	found, lastDue, err := s.endList(ctx)
	if err != nil {
		return err
	}
	if found.unreadable != 0 && found.unreadable != s.past.unreadable {
		// The resync lacks the leases of these rows, so its End would end them. They stay if the resync has another memory than the last.
		s.past.unreadable = found.unreadable
		if err := s.listAgain(ctx); err != nil {
			return err
		}
		if found, lastDue, err = s.endList(ctx); err != nil {
			return err
		}
	}
	s.past.unreadable = found.unreadable
	s.past.doubts.noteList(found.times, time.Now())
	// The last look comes after the cluster has the Begin. So the resync has each lease that another agent of this database has sent before that.
	// It also has the held ends, whose leases would count as missing, and it shows a TRUNCATE that has emptied the snapshot.
	if err := awaitCluster(ctx, s.send); err != nil {
		return err
	}
	for wait := time.Until(lastDue); ; wait = lookEvery / 4 {
		if err := errors.Join(retry.PauseFor(ctx, wait), s.awaitLook(ctx)); err != nil {
			return err
		}
		if !s.past.doubts.aboutTimes(time.Now()) { // rows that only seem to have expired are missing in the resync
			break
		}
	}
	return s.pass(ctx, input.End{Oldest: found.oldest})
}

// endList returns what the list has found, and when the last of the ends is due that are held now.
func (s *session) endList(ctx context.Context) (listed, time.Time, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.table.endList()
	if err == nil && s.table.written.rows == 0 { // no transaction is open
		err = s.commit(ctx)
	}
	return s.table.listed, s.past.held.last, err
}
