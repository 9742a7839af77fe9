package kea_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

func TestLinksAreStatedFirst(t *testing.T) {
	folder := keatest.Samples[1].Folder
	got, totals := keatest.Read(t, kea.Config{Files: []string{folder + "/kea-leases6.csv"}, KeaConfig: folder + "/kea.conf"}, time.Unix(0, 0))
	if diff := cmp.Diff([]string{"begin with links", "end"}, got.Steps); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}
	if len(got.Links) != 8 || totals.Links != 8 {
		t.Fatalf("links %v", got.Links)
	}
	ring := got.Links[7]
	if ring.GetLabel() != "shared-network metro-ring" || strings.Join(ring.GetNames(), " ") != "1003 1004" ||
		strings.Join(ring.GetPrefixes(), " ") != "2001:db8:1003::/64 2001:db8:1004::/64" {
		t.Errorf("link %v", ring)
	}
}

// TestFastClockRemovesNothing: clients may still use what has run out since Kea wrote its newest lease, so no full statement lacks it. What had run
// out before is no reason to keep what the file lacks.
func TestFastClockRemovesNothing(t *testing.T) {
	const newest, valid = 1795424956, 7200 // of sampleRow
	other := func(expire int) string {
		return keatest.SampleRow(map[string]string{"address": "2001:db8::2", "expire": fmt.Sprint(expire)})
	}
	for _, tc := range []struct {
		name, text string
		now        int64
		leases     int
		ends       bool
	}{
		{"nothing has run out", keatest.SampleRow(nil) + other(newest+valid-100), newest, 2, true},
		{"run out by Kea's clock", keatest.SampleRow(nil) + other(newest), newest + 10, 1, true},
		{"run out by this clock", keatest.SampleRow(nil) + other(newest+5), newest + 10, 1, false},
		{"renewed since", other(newest+5) + keatest.SampleRow(nil) + other(newest+valid-1), newest + 10, 2, true},
		{"a clock that is hours ahead", keatest.SampleRow(nil), newest + 3*valid, 0, false},
	} {
		got, _, _ := keatest.ReadText(t, keatest.SampleHeader+tc.text, time.Unix(tc.now, 0))
		if len(got.Leases) != tc.leases || slices.Contains(got.Steps, "end") != tc.ends || slices.Contains(got.Steps, "begin") != tc.ends {
			t.Errorf("%s: %d leases, steps %v", tc.name, len(got.Leases), got.Steps)
		}
	}
}

func TestShiftTimes(t *testing.T) {
	now := time.Now()
	older := keatest.SampleRow(map[string]string{"address": "2001:db8::2", "expire": "1795431156"})   // 1000 s older, runs out in 6200 s
	overdue := keatest.SampleRow(map[string]string{"address": "2001:db8::3", "expire": "1795424000"}) // had run out before the newest
	path := keatest.WriteFile(t, "kea-leases6.csv", keatest.SampleHeader+keatest.SampleRow(nil)+older+overdue)
	got, totals := keatest.Read(t, kea.Config{Files: []string{path}, ShiftTimes: true}, now)
	leases := keatest.ByAddress(t, got.Leases)
	if len(leases) != 2 || totals.Expired != 1 {
		t.Fatalf("leases %v, totals %+v", leases, totals)
	}
	for address, seconds := range map[string]int64{"2001:db8::1": 0, "2001:db8::2": 1000} {
		l := leases[address]
		if age := l.GetAgeMs(); age < seconds*1000-1000 || age > seconds*1000+1000 {
			t.Errorf("%s has an age of %d ms, want about %d s", address, age, seconds)
		}
		if l.GetStamp() != uint32(now.Unix()-seconds) && l.GetStamp() != uint32(now.Unix()+1-seconds) {
			t.Errorf("%s has the stamp %d, want %d", address, l.GetStamp(), now.Unix()-seconds)
		}
	}
}

func TestFileThatKeaHasJustMade(t *testing.T) {
	got, totals, _ := keatest.ReadText(t, keatest.SampleHeader, time.Unix(0, 0))
	if !slices.Equal(got.Steps, []string{"begin", "end"}) || totals.Rows > 0 {
		t.Errorf("steps %v, totals %+v", got.Steps, totals)
	}
	for _, text := range []string{"", keatest.SampleHeader[:20]} { // not that there are no leases
		got, _, err := keatest.TryRead(t, kea.Config{Files: []string{keatest.WriteFile(t, "kea-leases6.csv", text)}}, time.Unix(0, 0))
		if !errors.Is(err, scan.ErrHeader) || len(got.Steps) > 0 {
			t.Errorf("%q: steps %v, error %v", text, got.Steps, err)
		}
	}
}

func TestNoFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "none.csv")
	if _, _, err := keatest.TryRead(t, kea.Config{Files: []string{path}}, time.Now()); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), path) {
		t.Errorf("error %v", err)
	}
	if _, err := kea.NewMemfile(kea.Config{}); !errors.Is(err, scan.ErrConfig) {
		t.Errorf("error %v", err)
	}
}

func TestSeveralFilesAreOneResync(t *testing.T) {
	one := keatest.WriteFile(t, "a.csv", keatest.SampleHeader+keatest.SampleRow(nil)+keatest.SampleRow(map[string]string{"address": "2001:db8::2"}))
	two := keatest.WriteFile(t, "b.csv", keatest.SampleHeader+keatest.SampleRow(map[string]string{"iaid": "9"}))
	got, totals := keatest.Read(t, kea.Config{Files: []string{one, two}}, time.Unix(0, 0))
	leases := keatest.ByAddress(t, got.Leases)
	if len(leases) != 2 || leases["2001:db8::1"].GetIaid() != 9 || totals.Files != 2 || len(got.Steps) != 2 {
		t.Errorf("leases %v, totals %+v, steps %v", leases, totals, got.Steps)
	}
}
