package push

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
)

func TestPushesProveAfterALifetime(t *testing.T) {
	var s span
	start := time.Now()
	for _, step := range []struct {
		second     time.Duration
		conn, lost uint64
		proves     bool
	}{{0, 1, 0, false}, {100, 1, 0, false}, {110, 1, 0, true}, {120, 2, 0, false}, {230, 1, 0, true}, {240, 2, 1, false}, {350, 2, 1, true}} {
		arrived := start.Add(step.second * time.Second)
		s.extend(&input.Push{Arrived: arrived, Conn: step.conn}, 100, step.lost)
		if at := s.completeUntil(step.lost); at.IsZero() == step.proves || !at.Before(arrived) || !s.completeUntil(step.lost+1).IsZero() {
			t.Errorf("%+v: %v", step, at)
		}
	}
}
