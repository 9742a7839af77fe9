package active

import (
	"bytes"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// late is a member on which the next change comes in the very moment in which it is woken for the one before.
type late struct {
	feed  *feed
	wakes atomic.Int64
}

func (m *late) Wake() {
	if m.wakes.Add(1) == 1 {
		m.feed.change()
	}
}

// A change that comes while members are woken is not left to the look of the next second: they may have looked before it.
func TestAChangeDuringAWakeIsFollowedByAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &feed{}
		m := &late{feed: f}
		h := NewHub(Config{}, f.changed, nil)
		defer run(h)()
		h.Join(m, &Share{}, 0)
		<-time.After(2 * pace)
		synctest.Wait()
		if n := m.wakes.Load(); n != 2 {
			t.Errorf("%d wakes, want one for each of two changes", n)
		}
	})
}

// Limits may change while subscriptions begin. The race detector sees whether a Join reads them unguarded, as long as nothing but the Hub's own
// lock orders it behind Configure: so the test waits for the end of a goroutine only by looking at the stacks.
func TestLimitsChangeWhileSubscriptionsBegin(t *testing.T) {
	h := NewHub(Config{}, (&feed{}).changed, nil)
	go h.Configure(Config{MaxSubscriptions: 1})
	createdHere := []byte(t.Name() + " in goroutine")
	for stacks := make([]byte, 1<<20); bytes.Contains(stacks[:runtime.Stack(stacks, true)], createdHere); {
		runtime.Gosched()
	}
	if why := h.Join(&member{}, &Share{}, 0); why != "" {
		t.Errorf("the first subscription is refused: %s", why)
	}
	if why := h.Join(&member{}, &Share{}, 0); why != RefusedLimit {
		t.Errorf("above the new limit: %q, want %q", why, RefusedLimit)
	}
}
