package dnsmasq

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestRecallKeepsRelays: a lease file that is read once beside a running agent has no relays, but that agent's state file has them. Of it nothing is
// changed, and a lease that only it has does not end.
func TestRecallKeepsRelays(t *testing.T) {
	in := t.TempDir()
	leases, state, ends := filepath.Join(in, "leases"), filepath.Join(in, "state"), time.Now().Unix()+3600
	known := ""
	for n := 1; n <= 2; n++ {
		known += fmt.Sprintf(`{"address":"2001:db8::%d","duid":"0002000%d","iaid":1,"expires":%d,"transaction":%d,"valid":7200,"relay":"2001:db8:1::1"}`+"\n", n, n, ends, ends-7200)
	}
	errtest.Must(t, os.WriteFile(state, []byte(known), 0o600))
	errtest.Must(t, os.WriteFile(leases, fmt.Appendf(nil, "duid 00:01\n%d 1 2001:db8::1 * 00:02:00:01\n", ends), 0o600))
	source, err := New(Config{Leases: leases})
	errtest.Must(t, err)
	if err := source.Recall(filepath.Join(in, "absent")); err == nil {
		t.Error("a state file that is not there is no error")
	}
	errtest.Must(t, source.Recall(state))
	sink := leasetest.NewSink(time.Time{})
	errtest.Must(t, feed.Once(source).Run(t.Context(), sink))
	seen := sink.Seen()
	l := seen.Leases[netip.MustParsePrefix("2001:db8::1/128")]
	if relays := l.GetRelays(); len(seen.Leases) != 1 || len(seen.Ends) > 0 || len(relays) != 1 || netip.AddrFrom16([16]byte(relays[0].GetLinkAddress())) != netip.MustParseAddr("2001:db8:1::1") || l.GetValid() != 7200 {
		t.Errorf("leases %v, ends %v", seen.Leases, seen.Ends)
	}
	after, err := os.ReadFile(state)
	files, globErr := filepath.Glob(filepath.Join(in, "*"))
	if err != nil || globErr != nil || string(after) != known || len(files) != 2 {
		t.Errorf("%v, %v; files %s, the state file is now:\n%s", err, globErr, strings.Join(files, " "), after)
	}
}
