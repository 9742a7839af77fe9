package keastate

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestPace: Kea is left alone as long as nothing happens, looked at at once when something does, and never often.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		p := newPollTimer(IdlePoll)
		defer p.Stop()
		for i, tc := range []struct {
			soon, away bool
			after      time.Duration // of the look, since the last
		}{
			{false, false, IdlePoll}, {false, false, IdlePoll}, {true, true, FastPoll}, {false, true, FastPoll}, {false, false, FastPoll},
			{true, false, FastPoll}, {false, false, IdlePoll},
		} {
			if tc.soon {
				p.advance()
				p.advance()
			}
			<-p.C
			if took := time.Since(began); took != tc.after {
				t.Errorf("look %d came after %v, want %v", i, took, tc.after)
			}
			p.notePoll(tc.away)
			began = time.Now()
		}
		<-time.After(FastPoll + time.Second)
		p.advance()
		<-p.C
		if took := time.Since(began); took != FastPoll+time.Second {
			t.Errorf("not looked at at once, but after %v", took)
		}
	})
}

// TestPollsOnlyWhileWatched: a request for a poll waits until an input watches, and all watchers get the same poll.
func TestPollsOnlyWhileWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kea, err := control.NewControl(control.ControlConfig{URL: filepath.Join(t.TempDir(), "absent")})
		errtest.Must(t, err)
		s := New(Config{Control: kea})
		go s.Poll(t.Context())
		s.PollSoon.Raise()
		<-time.After(2 * IdlePoll)
		if s.Failures() != 0 {
			t.Fatal("Kea is polled although nobody watches")
		}
		began := time.Now()
		first, stopFirst := s.Watch()
		if status := <-first; status.Err == nil || !status.Began.Equal(began) || len(s.Unreachable()) != 1 {
			t.Errorf("%+v, problems %v", status, s.Unreachable())
		}
		second, stopSecond := s.Watch()
		if a, b := <-first, <-second; a.Failures != 2 || b.Failures != 2 {
			t.Errorf("the watchers got %+v and %+v", a, b)
		}
		stopFirst()
		stopSecond()
		if <-time.After(2 * IdlePoll); s.Failures() != 2 {
			t.Errorf("%d polls, want 2", s.Failures())
		}
	})
}
