package dnsmasq

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// fastSink is a sink on a machine whose clock is ahead.
type fastSink struct {
	*leasetest.Sink
	ahead time.Duration
}

func (s *fastSink) Now() time.Time { return s.Sink.Now().Add(s.ahead) }

// believing makes a follower of a lease file, and what has it read that until it is believed, and make a full statement.
func believing(t *testing.T, path string, sink feed.Sink) (*follower, func()) {
	t.Helper()
	source, err := New(Config{Leases: path})
	errtest.Must(t, err)
	f := &follower{source: source, sink: sink, resyncDue: true}
	t.Cleanup(f.closeFile)
	return f, func() {
		t.Helper()
		errtest.Must(t, f.checkFile(t.Context()))
		f.readAt = f.readAt.Add(-settleTime)
		errtest.Must(t, f.checkFile(t.Context()))
		errtest.Must(t, f.resync(t.Context()))
	}
}

// TestFastClockEndsNothing: the clock is put forward, so that leases seem to have run out which dnsmasq still has, or has just renewed. The cluster
// keeps them until they run out by its own time. The next statement has nothing more to doubt.
func TestFastClockEndsNothing(t *testing.T) {
	path, sink := filepath.Join(t.TempDir(), "leases"), &fastSink{Sink: leasetest.NewSink(time.Time{})}
	_, state := believing(t, path, sink)
	errtest.Must(t, os.WriteFile(path, []byte("duid 00:01\n"+line(1)+line(2)), 0o600))
	state()
	first := sink.Seen().Begun
	sink.ahead = 3 * time.Hour
	state()
	doubted := sink.Seen().Begun
	state()
	if seen := sink.Seen(); len(seen.Leases) != 2 || len(seen.Ends) > 0 || doubted == first || seen.Begun != doubted {
		t.Errorf("%d leases, ends %v; begun with %+v, %+v, %+v", len(seen.Leases), seen.Ends, first, doubted, seen.Begun)
	}
	renewed := fmt.Sprintf("%d 1 2001:db8::1 * 00:02:00:01\n", time.Now().Unix()+3700)
	errtest.Must(t, os.WriteFile(path, []byte("duid 00:01\n"+renewed+line(2)), 0o600))
	state()
	if seen := sink.Seen(); len(seen.Leases) != 2 || len(seen.Ends) > 0 {
		t.Errorf("%d leases, ends %v", len(seen.Leases), seen.Ends)
	}
}

// TestOneClientIsMissingInABackup: dnsmasq begins again with a file that lacks one client's lease, as if that client had released it. But then dnsmasq's
// script would tell. It has told of other things.
func TestOneClientIsMissingInABackup(t *testing.T) {
	path, sink := filepath.Join(t.TempDir(), "leases"), leasetest.NewSink(time.Time{})
	f, state := believing(t, path, sink)
	one, two, three := line(1), line(2), line(3)
	errtest.Must(t, os.WriteFile(path, []byte("duid 00:01\n"+one+two+three), 0o600))
	state()
	tell := func(gone bool, text string) {
		t.Helper()
		l, _, err := parseLine(strings.TrimSpace(text))
		errtest.Must(t, err)
		errtest.Must(t, f.handleEvent(t.Context(), delivery{event{lease: l, gone: gone}, time.Now(), make(chan error, 1)}))
	}
	tell(false, one)
	errtest.Must(t, os.WriteFile(path, []byte("duid 00:01\n"+one+three), 0o600))
	state()
	state()
	if seen := sink.Seen(); len(seen.Leases) != 3 || len(seen.Ends) > 0 {
		t.Errorf("%d leases, ends %v", len(seen.Leases), seen.Ends)
	}
	tell(true, two)
	if seen := sink.Seen(); len(seen.Leases) != 2 || len(seen.Ends) != 1 || seen.Ends[0].GetAgeMs() > 1000 {
		t.Errorf("%d leases, ends %v", len(seen.Leases), seen.Ends)
	}
}
