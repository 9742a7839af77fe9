package feed

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestPendingIsBoundedInMemory: Config.MaxPending bounds what is kept in memory too, also when every batch is a single change, as
// a server's news are while no node is there: a batch may cost a multiple of its octets, not the room of a full one.
func TestPendingIsBoundedInMemory(t *testing.T) {
	const limit = 4 << 20
	w := newWindow(limit)
	s := &sink{config: DefaultConfig(), window: w, bodies: newBufferPool(DefaultConfig().BatchOctets), now: time.Now, onChanges: func(time.Time) {}, subnets: new(subnets), family: new(sourceFamily), loss: new(loss.Record)}
	before := heap()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that a push without room fails
	stated := 0
	for {
		err := errors.Join(s.Change(t.Context(), leaseOf(stated)), s.Flush(ctx))
		if errors.Is(err, context.Canceled) {
			break
		}
		errtest.Must(t, err)
		stated++
	}
	used := heap() - before
	t.Logf("%d changes in %d octets, %d octets of memory", stated, w.octets, used)
	if used > 2*limit {
		t.Errorf("%d octets of memory for at most %d pending", used, limit)
	}
	runtime.KeepAlive(w)
}

// heap is what is in use.
func heap() int64 {
	runtime.GC()
	runtime.GC() // pools are emptied by the second
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
