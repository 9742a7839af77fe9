package iscdhcp

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// fastSink is a sink on a machine whose clock is ahead.
type fastSink struct {
	*leasetest.Sink
	ahead time.Duration
}

func (s *fastSink) Now() time.Time { return s.Sink.Now().Add(s.ahead) }

// TestFastClockEndsNothing: the clock is put forward, so that leases seem to have run out which dhcpd still has. The cluster keeps them until they run
// out by its own time. The next statement has nothing more to doubt.
func TestFastClockEndsNothing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dhcpd6.leases")
	appendTo(t, file, head+na('a', "a", "active", 1)+na('b', "b", "active", 2))
	source, err := New(Config{Leases: file})
	errtest.Must(t, err)
	sink := &fastSink{Sink: leasetest.NewSink(followNow)}
	f := &follower{source: source, sink: sink}
	t.Cleanup(func() { errtest.Must(t, f.close()) })
	look := func(want int) leasetest.Seen {
		t.Helper()
		f.resyncDue = true
		errtest.Must(t, f.readChanges(t.Context()))
		seen := sink.Seen()
		if len(seen.Leases) != want || len(seen.Ends) > 0 {
			t.Errorf("%d leases, want %d; ends %v", len(seen.Leases), want, seen.Ends)
		}
		return seen
	}
	first := look(2)
	if again := look(2); again.Begun != first.Begun {
		t.Errorf("begun with %+v, then %+v", first.Begun, again.Begun)
	}
	sink.ahead = 3 * time.Hour
	doubted := look(2)
	if again := look(2); again.Begun != doubted.Begun {
		t.Errorf("begun with %+v, then %+v", doubted.Begun, again.Begun)
	}
	appendTo(t, file, na('a', "a", "active", 20)) // renewed, and run out as well
	errtest.Must(t, f.readChanges(t.Context()))
	look(2)
}
