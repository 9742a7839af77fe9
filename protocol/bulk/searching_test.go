package bulk

import (
	"bytes"
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/active"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// searching is a subscription that looks through changes of others for a long time.
type searching struct {
	subscription
	looks int // that are left
	busy  bool
}

func (s *searching) Next(dst []byte) ([]byte, bool, error) {
	if s.busy = s.looks > 0; s.busy {
		s.looks--
		pass(time.Second)
		return dst, true, nil
	}
	return s.subscription.Next(dst)
}

func (s *searching) Waiting() bool { return !s.busy && s.subscription.Waiting() }

// RFC 7653 8.4: a subscriber hears that its connection is alive also while its server looks through changes that are not for it. Otherwise it would
// close after 120 s, and begin again at the same place.
func TestIdleMessagesWhileLookingThroughChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, inClear(), &script{})
		e := leasequery.New(leasequery.Config{}, activeHouse(t))
		f.offer(func(ctx context.Context, r leasequery.Request) (subscription, error) {
			sub, err := e.Subscribe(ctx, r)
			return &searching{subscription: sub, looks: 300}, err
		}, e.Changed)
		f.start(t)
		c := f.dial()
		frames := dhcpv6.NewReader(c, nil)
		send(t, c, subscribe(1))
		for n, want := range [][]byte{subscribed(1, base(0)), update(1, base(0)), update(1, base(0)), update(1, base(0)), update(1, base(0))} {
			got, took := readFrame(t, c, frames)
			if !bytes.Equal(got, want) || took > 70*time.Second {
				t.Fatalf("message %d after %v:\n%s", n, took, dump(got))
			}
		}
		errtest.Must(t, c.Close())
		f.stop(t)
	})
}

// queued is a subscription before whose second turn others take all places to look through old changes.
type queued struct {
	subscription
	hub   *active.Hub
	turns int
	holds atomic.Bool // a view
}

func (s *queued) Next(dst []byte) ([]byte, bool, error) {
	s.holds.Store(true)
	if s.turns < 2 {
		return dst, true, nil // it has found nothing yet
	}
	return s.subscription.Next(dst)
}

func (s *queued) Waiting() bool { return s.turns > 1 && s.subscription.Waiting() }

func (s *queued) Pause() {
	s.holds.Store(false)
	s.subscription.Pause()
}

func (s *queued) Behind() bool {
	if s.turns++; s.turns == 2 {
		for range places() {
			s.hub.Begin(context.Background())
		}
	}
	return s.turns < 3
}

func places() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// TestNoViewInTheQueue has a subscription wait for its turn to look through old changes. The views of hundreds that wait would keep as many old states
// in memory.
func TestNoViewInTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, inClear(), &script{})
		e := leasequery.New(leasequery.Config{}, activeHouse(t))
		waiting := &queued{}
		f.offer(func(ctx context.Context, r leasequery.Request) (_ subscription, err error) {
			waiting.hub = f.hub
			waiting.subscription, err = e.Subscribe(ctx, r)
			return waiting, err
		}, e.Changed)
		f.start(t)
		c := f.dial()
		send(t, c, subscribe(1))
		synctest.Wait()
		if waiting.turns != 2 || waiting.holds.Load() {
			t.Errorf("in turn %d, want 2; it holds a view: %v", waiting.turns, waiting.holds.Load())
		}
		for range places() {
			f.hub.End()
		}
		if got, _ := readFrame(t, c, dhcpv6.NewReader(c, nil)); !bytes.Equal(got, subscribed(1, base(0))) {
			t.Errorf("it got\n%s", dump(got))
		}
		errtest.Must(t, c.Close())
		f.stop(t)
	})
}
