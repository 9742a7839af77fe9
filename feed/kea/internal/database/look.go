package database

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

const (
	lookEvery     = time.Second      // also while the cluster asks for no look: see sqllog.Conn.FindEnd
	answerTimeout = 10 * time.Second // for one command to the database
	lastWords     = 2 * time.Second  // how long the log may take to end, after the server has closed the other connection
)

// errLogWentBack is no sqllog.DoubtError: the table has lost nothing by it.
var errLogWentBack = errors.New("the server's log is shorter than what the agent has read, as after RESET MASTER")

// answerLooks answers s.looks, until ctx ends or the log cannot be trusted. A look asks the server for the end of its log, and waits until the log is
// read up to there.
func (s *session) answerLooks(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for position, moved := s.reached(), time.Now(); ; {
		select {
		case <-s.looks.Wake():
		case <-timer.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		round := s.looks.Begin()
		next, caughtUp, err := s.look(ctx)
		if round.End(caughtUp && err == nil); err != nil {
			return s.explainEnd(ctx, err)
		}
		if caughtUp || s.reached() != position {
			position, moved = s.reached(), time.Now()
		} else if time.Since(moved) > sqllog.Patience {
			return fmt.Errorf("the server has new commits, but has sent none for %v", sqllog.Patience)
		}
		timer.Reset(next)
	}
}

// explainEnd returns the error of a look. If only the connection has failed, it first lets the log end by itself, which shows whether it was whole.
func (s *session) explainEnd(ctx context.Context, err error) error {
	if !errors.As(err, new(*sqllog.DoubtError)) && !errors.As(err, new(sqllog.SetupError)) && !errors.Is(err, errClusterStalls) && !errors.Is(err, errLogWentBack) {
		s.current.Store(nil)
		_ = retry.PauseFor(ctx, lastWords) // the error of the log then comes first
	}
	return err
}

// look makes one look, and sends the ends that were waiting for it. next is the time until the next look is due.
func (s *session) look(ctx context.Context) (next time.Duration, caughtUp bool, err error) {
	s.compareClocks(ctx)
	began, read := time.Now(), s.reached()
	asking, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	end, err := s.conn.FindEnd(asking)
	if err != nil && !errors.Is(err, sqllog.ErrStopped) {
		return 0, false, err
	}
	if end < read { // the server would wait at the old position, and send nothing
		return 0, false, errLogWentBack
	}
	if !s.awaitPosition(ctx, end) {
		return 0, false, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.table.whole { // an end of the last session must wait: the list may have the next lease of its address
		return lookEvery, true, err
	}
	if held := &s.past.held; held.untilDue(began) <= 0 {
		if err := s.pass(ctx, input.Changes{Rows: held.listDue(began), Ended: began.Add(-endMargin)}); err != nil {
			return 0, false, err
		}
		held.removeDue(began)
	}
	return min(lookEvery, s.past.held.untilDue(time.Now())), true, err
}

// awaitPosition waits at most lookEvery until the log is read up to end.
func (s *session) awaitPosition(ctx context.Context, end sqllog.Position) bool {
	if s.reached() >= end {
		return true
	}
	timeout := time.NewTimer(lookEvery)
	defer timeout.Stop()
	for s.reached() < end {
		select {
		case <-s.moved:
		case <-timeout.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// awaitLook waits until a look has succeeded that began after the call.
func (s *session) awaitLook(ctx context.Context) error {
	for !s.looks.Ask(ctx) {
		if err := retry.PauseFor(ctx, firstPause); err != nil {
			return err
		}
	}
	return nil
}

// compareClocks asks Kea for one lease while the times of the rows are in doubt: see zone.
func (s *session) compareClocks(ctx context.Context) {
	if s.kea.Control == nil {
		return
	}
	witness, due := s.past.doubts.wantsWitness(time.Now())
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookEvery)
	defer cancel()
	if r, found, _, err := s.kea.Control.Lease(ctx, witness.address, witness.kind); err == nil && found { // the hook lease_cmds is not required
		s.past.doubts.noteWitness(witness.transaction-r.Transaction(), s.login.Kind)
	}
}
