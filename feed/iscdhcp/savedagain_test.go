package iscdhcp

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// savedAgain runs a test for each way in which a sample of testdata may be saved.
func savedAgain(t *testing.T, sample string, test func(t *testing.T, path string)) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", sample))
	errtest.Must(t, err)
	for name, saved := range leasetest.SavedAgain(string(text)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), sample)
			errtest.Must(t, os.WriteFile(path, []byte(saved), 0o600))
			test(t, path)
		})
	}
}

// TestLeaseFileSavedAgain: however people and Windows save a lease file, it says the same, also when it is followed and more is appended.
func TestLeaseFileSavedAgain(t *testing.T) {
	now := time.Date(2026, 11, 23, 9, 21, 25, 0, time.UTC)
	state := func(t *testing.T, path string) map[string]leasetest.Lease {
		t.Helper()
		source, err := New(Config{Leases: path, Variables: sampleVariables, Report: func(e *RecordError) { t.Error(e) }})
		errtest.Must(t, err)
		sink := leasetest.NewSink(now)
		f := &follower{source: source, sink: sink}
		errtest.Must(t, f.readChanges(t.Context()))
		errtest.Must(t, f.readChanges(t.Context()))
		errtest.Must(t, f.close())
		if resyncs := sink.Seen().Resyncs; resyncs != 1 {
			t.Errorf("%d full statements of a file that did not change", resyncs)
		}
		leases := map[string]leasetest.Lease{}
		for key, l := range sink.Seen().Leases {
			leases[key.String()] = l
		}
		return leases
	}
	want := state(t, "testdata/dhcpd6.leases")
	if len(want) < 10 {
		t.Fatalf("only %d leases", len(want))
	}
	savedAgain(t, "dhcpd6.leases", func(t *testing.T, path string) {
		if diff := cmp.Diff(want, state(t, path), protocmp.Transform()); diff != "" {
			t.Errorf("%.2000s", diff)
		}
	})
}

// TestLeaseFilesOfAllReleases: before 4.3.4 a lease file has no byte order, and 4.1 writes no semicolon behind the lifetimes.
func TestLeaseFilesOfAllReleases(t *testing.T) {
	lease := na('a', "a", "active", 1)
	for release, text := range map[string]string{
		"4.4.3":                          head + lease,
		"4.3.3":                          strings.Replace(head, "authoring-byte-order little-endian;\n", "", 1) + lease,
		"4.1.1":                          "server-duid \"x\";\n\n" + strings.NewReplacer("3600;", "3600", "7200;", "7200").Replace(lease),
		"any, without the last line end": head + strings.TrimSpace(lease),
	} {
		path := filepath.Join(t.TempDir(), "dhcpd6.leases")
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
		r := run(t, Config{Leases: path}, followNow)
		seen := r.sink.Seen()
		if len(seen.Leases) != 1 || len(r.bad) > 0 {
			t.Errorf("%s: %d leases, %v", release, len(seen.Leases), r.bad)
		}
		for _, l := range seen.Leases {
			if l.Preferred != 3600 || l.Valid != 7200 {
				t.Errorf("%s: %+v", release, l)
			}
		}
	}
}

// TestConfigurationSavedAgain: the same is true of dhcpd's configuration.
func TestConfigurationSavedAgain(t *testing.T) {
	want, err := ReadConfig("testdata/dhcpd6.conf")
	if errtest.Must(t, err); len(want) != 5 {
		t.Fatalf("%d links", len(want))
	}
	savedAgain(t, "dhcpd6.conf", func(t *testing.T, path string) {
		got, err := ReadConfig(path)
		if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b netip.Addr) bool { return a == b }), cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); err != nil || diff != "" {
			t.Errorf("%v\n%.2000s", err, diff)
		}
	})
}
