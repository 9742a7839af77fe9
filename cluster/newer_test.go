package cluster

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// restoreReleased restores the snapshot of the released version into a data directory.
func restoreReleased(t *testing.T, log *slog.Logger) (dir string) {
	t.Helper()
	saved, err := os.ReadFile("../cmd/leasehold/testdata/stored/6f0941c/snapshot")
	errtest.Must(t, err)
	dir = filepath.Join(t.TempDir(), "node")
	r := Restoration{DataDir: dir, Name: "node1", RaftAddress: "127.0.0.1:1", GRPCAddress: "127.0.0.1:2"}
	if _, err := Restore(t.Context(), r, bytes.NewReader(saved), log); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestNewerFilesAreNotDamaged opens a directory in which a newer version has written: more than this one knows is no damage, and what this
// one cannot read is refused as newer.
func TestNewerFilesAreNotDamaged(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	dir := restoreReleased(t, log)
	metas, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "meta.json"))
	if err != nil || len(metas) != 1 {
		t.Fatalf("snapshots %q, %v", metas, err)
	}
	write := func(file string, b []byte) {
		t.Helper()
		err := os.WriteFile(file, b, 0o600)
		if filepath.Base(file) == "meta.json" {
			err = errors.Join(err, writeMeta(filepath.Dir(file), b))
		}
		errtest.Must(t, err)
	}
	for _, tc := range []struct {
		file, old, new string
		want           error
	}{
		{metas[0], `"Index":`, `"Learned":{"a":[1, 2]},"Index":`, nil},
		{metas[0], `"Version":1,`, `"Version":2,`, raftlog.ErrNewer},
		{filepath.Join(dir, "identity.json"), `"format": 1,`, ``, nil},
		{filepath.Join(dir, "identity.json"), `"node_id"`, `"learned": 1, "node_id"`, nil},
		{filepath.Join(dir, "identity.json"), `"format": 1,`, `"format": 2, "node_id": 7,`, raftlog.ErrNewer},
	} {
		before, err := os.ReadFile(tc.file)
		errtest.Must(t, err)
		after := strings.Replace(string(before), tc.old, tc.new, 1)
		if after == string(before) {
			t.Fatalf("%s has no %s:\n%s", tc.file, tc.old, before)
		}
		write(tc.file, []byte(after))
		if _, err := Inspect(dir, log); !errors.Is(err, tc.want) || errors.Is(err, raftlog.ErrDamaged) {
			t.Errorf("%s in place of %s: %v, want %v", tc.new, tc.old, err, tc.want)
		}
		write(tc.file, before)
	}
}
