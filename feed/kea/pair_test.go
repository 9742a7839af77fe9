package kea_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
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
		k := keatest.NewKea(t, tc.members)
		k.Start()
		sink := leasetest.NewSink(time.Time{})
		s := keatest.Follow4(t, kea.ServerConfig{Control: k.Asks()}, sink)
		await4(t, sink, "a resync", func(s leasetest.Seen) bool { return s.Resyncs > 0 })
		got, checked := s.Condition().Unstored, kea.FindWarnings(t.Context(), kea.ServerConfig{Control: k.Asks()})
		if strings.Contains(got, "cache-threshold") != tc.want || slices.Contains(checked, got) != (got != "") {
			t.Errorf("%v: the agent says %q, the check %q", tc.members, got, checked)
		}
	}
}
