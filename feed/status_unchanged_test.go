package feed

import (
	"testing"
	"time"
)

func TestOnlyNewsEndTheTimeWithoutChange(t *testing.T) {
	for name, news := range map[string]func(*agentStatus){"outside a resync": (*agentStatus).recordLeaseChange, "in a later resync": (*agentStatus).recordStored} {
		s, first := &agentStatus{resynced: true}, time.Unix(1000, 0)
		s.recordStored()
		s.acknowledged(tally{resyncs: 1}, first)
		s.acknowledged(tally{resyncs: 1}, first.Add(time.Hour))
		if got := s.unchangedSince(); !got.Equal(first) {
			t.Errorf("after two equal resyncs: unchanged since %v, want %v", got, first)
		}
		if news(s); !s.unchangedSince().IsZero() {
			t.Errorf("a change %s does not count", name)
		}
	}
}
