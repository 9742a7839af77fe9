package kea_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/leasetest"
)

// Kea's lease cache renews a lease without writing to the lease file. An agent that starts must work out from the file which leases may have been
// renewed in this way, and leave them out of its proof. This includes leases that Kea has reclaimed.
func TestLooksLeaveOutWhatKeasCacheMayHaveRenewed(t *testing.T) {
	lines := keatest.LeaseHeader
	for n, l := range []struct{ left, state int64 }{{-100, 0}, {-100, 2}, {100, 0}, {3000, 0}, {-4000, 2}} {
		lines += fmt.Sprintf("2001:db8:1::%d,00:03:00:01:02:%02[1]x,3600,%d,1,1800,0,1,128,0,0,,,%d,,,\n", n, time.Now().Unix()+l.left, l.state)
	}
	for setting, want := range map[string]string{
		`"cache-threshold": 0.25`: "[2001:db8:1::/128 2001:db8:1::1/128 2001:db8:1::2/128]",
		`"cache-max-age": 0`:      "[]",
	} {
		leases := keatest.WriteFile(t, "leases.csv", lines)
		config := keatest.WriteFile(t, "kea.conf", fmt.Sprintf(`{"Dhcp6": {%s, "lease-database": {"type": "memfile", "name": %q},
			"subnet6": [{"id": 1, "subnet": "2001:db8:1::/64"}]}}`, setting, leases))
		sink := leasetest.NewSink(time.Time{})
		s := keatest.Follow4(t, kea.ServerConfig{Leases: leases, KeaConfig: config}, sink)
		await4(t, sink, "a resync", func(s leasetest.Seen) bool { return s.Resyncs > 0 })
		got := keatest.Proved(t, s).LeftOut
		if slices.SortFunc(got, netip.Prefix.Compare); fmt.Sprint(got) != want || sink.Seen().Begun.Lost {
			t.Errorf("%s: the look leaves out %v, want %s and no loss", setting, got, want)
		}
	}
}
