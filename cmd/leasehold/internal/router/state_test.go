package router

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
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
	if got, err := os.ReadFile(file); err != nil || strings.Replace(string(got), `,"boot":"`+bootID()+`"`, "", 1) != savedState {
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

func TestASavedSessionHoldsUntilTheNextBoot(t *testing.T) {
	file, p := filepath.Join(t.TempDir(), "routes.json"), netip.MustParsePrefix("2001:db8:1000::/56")
	errtest.Must(t, writeState(file, []*table.Lease{{Prefix: p, Link: p, Reply: &table.Reply{Session: 7}}}, time.Now()))
	saved, err := os.ReadFile(file)
	errtest.Must(t, err)
	for boot, want := range map[string]int{bootID(): 7, "another": 0} {
		if boot == "" { // this system has no boot ID
			continue
		}
		errtest.Must(t, os.WriteFile(file, []byte(strings.Replace(string(saved), bootID(), boot, 1)), 0o600))
		if got, err := readState(file, time.Now()); err != nil || got[0].Reply.Session != want {
			t.Errorf("boot %s: %v, %v; want the session %d", boot, got, err, want)
		}
	}
}
