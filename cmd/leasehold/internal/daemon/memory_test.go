package daemon

import (
	"log/slog"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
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
