package router

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

const savedState = `{"format":1,"saved":"2001-09-09T01:46:40Z","leases":1}
{"prefix":"2001:db8:1000::/56","duid":"YQ==","link":"2001:db8:1::/64","levels":[{"link":"2001:db8:1::1","peer":"fe80::a","interface_id":"AQ=="}],"until":"2001-09-09T02:46:40Z"}
`

func TestStateFile(t *testing.T) {
	file, saved := filepath.Join(t.TempDir(), "new", "routes.json"), time.Unix(1e9, 0)
	errtest.Must(t, writeState(file, []*table.Lease{{
		Prefix: netip.MustParsePrefix("2001:db8:1000::/56"), DUID: []byte("a"), Link: netip.MustParsePrefix("2001:db8:1::/64"), Until: saved.Add(time.Hour),
		Levels: []table.Level{{Link: netip.MustParseAddr("2001:db8:1::1"), Peer: netip.MustParseAddr("fe80::a"), ID: []byte{1}}},
	}}, saved))
	if got, err := os.ReadFile(file); err != nil || string(got) != savedState {
		t.Fatalf("%v:\n%s", err, got)
	}
	for now, left := range map[time.Time]time.Duration{saved.Add(time.Minute): 59 * time.Minute, time.Unix(0, 0): time.Hour} {
		if got, err := readState(file, now); err != nil || len(got) != 1 || got[0].Until.Sub(now) != left {
			t.Errorf("at %v: %v, %v; want %v left", now, got, err, left)
		}
	}
	for n := range len(savedState) - 1 {
		errtest.Must(t, os.WriteFile(file, []byte(savedState[:n]), 0o600))
		if got, err := readState(file, saved); err == nil {
			t.Errorf("%d octets of it give %v", n, got)
		}
	}
}
