package kea_test

import (
	"bufio"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// pageLeases reads the leases in force of a recording of lease6-get-page, as an independent reader would.
func pageLeases(t *testing.T, path string, now time.Time) map[string]*ingestv1.Lease {
	t.Helper()
	file, err := os.Open(path)
	errtest.Must(t, err)
	defer file.Close()
	out := map[string]*ingestv1.Lease{}
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<22)
	for lines.Scan() {
		var page struct {
			Response struct {
				Arguments struct{ Leases []keatest.PageLease }
			}
		}
		errtest.Must(t, json.Unmarshal(lines.Bytes(), &page))
		for _, l := range page.Response.Arguments.Leases {
			if l.State == 0 && l.Valid > 0 {
				out[l.Address] = l.Lease(t, now)
			}
		}
	}
	errtest.Must(t, lines.Err())
	return out
}

func TestSampleEqualsWhatKeaItselfSays(t *testing.T) {
	now := time.Unix(0, 0)
	for _, s := range keatest.Samples {
		t.Run(filepath.Base(s.Folder), func(t *testing.T) {
			want := pageLeases(t, filepath.Join(s.Folder, "lease6-get-page.jsonl"), now)
			if len(want) != s.Leases {
				t.Fatalf("the pages hold %d leases in force, want %d", len(want), s.Leases)
			}
			got, totals := keatest.Read(t, kea.Config{Files: []string{keatest.FirstLines(t, filepath.Join(s.Folder, "kea-leases6.csv"), s.Lines)}}, now)
			keatest.DiffLeases(t, want, keatest.ByAddress(t, got.Leases))
			if totals.Rows != uint64(s.Lines-1) || totals.Skipped+totals.Partial+totals.WithoutName+totals.WithoutRelays > 0 {
				t.Errorf("totals %+v", totals)
			}
			if got.Expected != int64(s.Leases) || totals.Leases != uint64(s.Leases) {
				t.Errorf("expected %d, stated %d leases, want %d", got.Expected, totals.Leases, s.Leases)
			}
			if diff := cmp.Diff([]string{"begin", "end"}, got.Steps); diff != "" {
				t.Errorf("steps (-want +got):\n%s", diff)
			}
		})
	}
}
