package kea_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func await4(t *testing.T, sink *leasetest.Sink, what string, so func(leasetest.Seen) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	errtest.Must(t, sink.Await(ctx, what, so))
}

// TestIPv4FileOfTheOtherServer: the agent reports the ends that it has not seen happen, but no expiry. A file of the other server ends nothing.
func TestIPv4FileOfTheOtherServer(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "leases.csv"), time.Now().Unix()
	line := func(host, valid, state int) string {
		return fmt.Sprintf("192.0.2.%d,02:00:5e:00:53:%02x,,%d,%d,1,0,0,,%d,,0\n", host, host, valid, now+int64(valid), state)
	}
	whole := keatest.Header4 + line(1, 3600, 0) + line(2, 3600, 0) + line(2, 0, 3) + line(2, 0, 2) + line(3, 3600, 0) + line(3, 3600, 2) + line(3, 0, 2)
	put := func(text string) {
		errtest.Must(t, errors.Join(os.WriteFile(path+".new", []byte(text), 0o644), os.Rename(path+".new", path)))
	}
	put(whole)
	sink := leasetest.NewSink(time.Time{})
	s := keatest.Follow4(t, kea.ServerConfig{Leases: path}, sink)
	await4(t, sink, "the first statement", func(s leasetest.Seen) bool { return s.Resyncs == 1 })
	if seen := sink.Seen(); !slices.Equal(seen.Steps, []string{"begin links=false", "upsert 192.0.2.1/32", "REASON_RELEASED 192.0.2.2/32", "end"}) ||
		seen.Begun.Family != ingestv1.Family_FAMILY_IPV4 || s.Condition().Away {
		t.Fatalf("%+v, %+v", seen, s.Condition())
	}
	put(strings.Join(keatest.Lines4(t, keatest.Testdata("kea-3.3/kea-leases6.csv"))[:5], "\n") + "\n")
	waittest.Until(t, "it is away", func() bool {
		c := s.Condition()
		return c.Away && strings.Contains(c.Trouble, "the lease file of Kea's DHCPv6 server, but the source is IPv4")
	})
	if seen := sink.Seen(); len(seen.Leases) != 1 || seen.Resyncs != 1 {
		t.Errorf("%+v", seen)
	}
	put(whole + line(4, 3600, 0))
	await4(t, sink, "the right file", func(s leasetest.Seen) bool { return len(s.Leases) == 2 })
	waittest.Until(t, "it is back", func() bool { return !s.Condition().Away })
}
