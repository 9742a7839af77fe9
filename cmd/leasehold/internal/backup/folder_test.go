package backup

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

func TestOnlyAWholeBackupReplacesAnOldOne(t *testing.T) {
	node := clustertest.New(t, clustertest.Options{Voters: 1}).Member(0).Node()
	var snapshot []byte
	clustertest.Until(t, "a snapshot", func() bool {
		r, err := node.Snapshot(t.Context(), true)
		if err == nil {
			snapshot, err = io.ReadAll(r)
			errtest.Must(t, errors.Join(err, r.Close()))
		}
		return err == nil
	})
	folder, others := t.TempDir(), []string{"leasehold-0ther000-20200101T000000Z", "leasehold-" + node.ClusterID()[:8] + "-before-upgrade"}
	for _, name := range append(others, ".leasehold-unfinished.new-1", "leasehold-unfinished") {
		errtest.Must(t, os.WriteFile(filepath.Join(folder, name), nil, 0o600))
	}
	for _, step := range []struct {
		day  int
		data []byte
		want []string // days
	}{
		{2, snapshot, []string{"02"}}, {3, snapshot, []string{"02", "03"}}, {4, snapshot, []string{"03", "04"}},
		{5, snapshot[:len(snapshot)-1], []string{"03", "04"}},
		{1, snapshot, []string{"01", "04"}}, // the clock was set back
	} {
		_, _, err := Add(folder, 2, time.Date(2030, 1, step.day, 0, 0, 0, 0, time.UTC), func(file string) error { return os.WriteFile(file, step.data, 0o600) })
		if (err == nil) != (len(step.data) == len(snapshot)) {
			t.Errorf("day %d: %v", step.day, err)
		}
		got, want := []string{}, slices.Clone(others)
		for _, day := range step.want {
			want = append(want, "leasehold-"+node.ClusterID()[:8]+"-203001"+day+"T000000Z")
		}
		files, err := os.ReadDir(folder)
		errtest.Must(t, err)
		for _, f := range files {
			got = append(got, f.Name())
		}
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Errorf("day %d: the folder has %q, want %q", step.day, got, want)
		}
	}
}

func TestAFailureKeepsTheAgeOfTheNewestBackup(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	errtest.Must(t, Note(dir, time.Hour, now, errors.New("no node")))
	if f := Facts(dir, now); f != nil {
		t.Errorf("an empty data directory has got %v", f)
	}
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "identity.json"), nil, 0o600))
	errtest.Must(t, Note(dir, time.Hour, now, nil))
	errtest.Must(t, Note(dir, time.Hour, now.Add(time.Hour), errors.New("disk full")))
	if f := Facts(dir, now.Add(3*time.Hour)); f.GetAgeMs() != 3*3600_000 || f.GetEveryMs() != 3600_000 || f.GetError() != "disk full" {
		t.Errorf("facts: %v", f)
	}
}
