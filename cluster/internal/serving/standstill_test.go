package serving

import (
	"testing"
	"time"
)

func TestStandstill(t *testing.T) {
	for name, tc := range map[string]struct {
		applied func(second uint64) uint64
		want    time.Duration // after 100 s
	}{
		"slow disks":                   {func(s uint64) uint64 { return s / 5 }, 0},
		"nothing is committed":         {func(s uint64) uint64 { return min(s, 40) }, time.Minute},
		"each leader commits an entry": {func(s uint64) uint64 { return s / 17 }, 100 * time.Second},
		"just mended":                  {func(s uint64) uint64 { return max(s, 90) }, 90 * time.Second},
		"mended":                       {func(s uint64) uint64 { return max(s, 70) }, 0},
	} {
		var s standstill
		for second := range uint64(101) {
			s.note(time.Duration(second)*time.Second, tc.applied(second))
		}
		if got := s.length(100 * time.Second); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}
