package kea

import (
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func TestCacheOfARealKeaIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, tc := range []struct {
		members map[string]any
		want    bool
	}{
		{nil, leasetest.FindKea(t).Release >= 300},
		{map[string]any{"cache-threshold": 0.25}, true},
		{map[string]any{"cache-threshold": 0.25, "cache-max-age": 0}, false},
	} {
		k := newKea(t, tc.members)
		k.start()
		sink := leasetest.NewSink(time.Time{})
		s := follow4(t, ServerConfig{Control: k.asks()}, sink)
		await4(t, sink, "a resync", func(s leasetest.Seen) bool { return s.Resyncs > 0 })
		got, checked := s.Condition().Unstored, FindUnstored(t.Context(), ServerConfig{Control: k.asks()})
		if strings.Contains(got, "cache-threshold") != tc.want || checked != got {
			t.Errorf("%v: the agent says %q, the check %q", tc.members, got, checked)
		}
	}
}
