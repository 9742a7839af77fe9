package daemon

import (
	"context"
	"log/slog"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
	"testing/synctest"
)

const headroom = 32 << 20

func TestHeadroomShrinksAsTheHeapGrows(t *testing.T) {
	for _, tc := range []struct {
		live uint64
		want int
	}{{0, 100}, {1 << 20, 100}, {32 << 20, 100}, {64 << 20, 50}, {160 << 20, 20}, {320 << 20, 10}, {10 << 30, 7}} {
		if got := headroomPercent(tc.live, headroom); got != tc.want {
			t.Errorf("%d octets live: %d %%, want %d", tc.live, got, tc.want)
		}
	}
}

func TestCollectorFollowsTheHeap(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer SaveMemory(slog.New(slog.DiscardHandler), headroom)()
	await := func(isRight func(percent uint64) bool) {
		t.Helper()
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for range 10_000 {
			runtime.GC()
			if metrics.Read(s); isRight(s[0].Value.Uint64()) {
				return
			}
		}
		t.Fatalf("the heap of %d octets may grow by %d %%", liveHeap(), s[0].Value.Uint64())
	}
	large := make([]byte, 10*headroom)
	await(func(percent uint64) bool { return percent <= 10 })
	runtime.KeepAlive(large)
	await(func(percent uint64) bool { return percent == 100 })
}

func TestTooLittleMemoryIsNamed(t *testing.T) {
	for needed, want := range map[int64]int{80 << 20: 0, 95 << 20: 2, 200 << 20: 2} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), warningPause*3/2)
			defer cancel()
			var logged strings.Builder
			warnNearLimit(ctx, slog.New(slog.NewTextHandler(&logged, nil)), 100<<20, func() int64 { return needed })
			if got := strings.Count(logged.String(), "level=WARN"); got != want {
				t.Errorf("%d of 100 MiB: %d warnings, want %d", needed>>20, got, want)
			}
		})
	}
}
