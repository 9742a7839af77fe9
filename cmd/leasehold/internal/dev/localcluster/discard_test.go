package localcluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestFailedClusterLeavesNothing: the same command can be given again, and what was in the folder before stays.
func TestFailedClusterLeavesNothing(t *testing.T) {
	absent, present := filepath.Join(t.TempDir(), "new"), t.TempDir()
	for _, path := range []string{filepath.Join(present, "node1"), filepath.Join(present, "mine")} {
		errtest.Must(t, os.Mkdir(path, 0o755))
	}
	for dir, want := range map[string]int{absent: 0, present: 2} {
		if _, err := New(Config{Binary: "leasehold", Dir: dir, Nodes: 2, Set: []string{"nonsense=1"}}); err == nil {
			t.Errorf("%s: a key that does not exist is taken", dir)
		}
		if left, _ := os.ReadDir(dir); len(left) != want {
			t.Errorf("%s: there are %v after a failure, want %d", dir, left, want)
		}
	}
	if _, err := os.Stat(absent); err == nil {
		t.Errorf("%s is still there", absent)
	}
}

// TestSecondClusterInAFolder: who wants to go on with a cluster reads the whole commands.
func TestSecondClusterInAFolder(t *testing.T) {
	c := Config{Binary: "/bin/leasehold", Dir: t.TempDir(), Nodes: 2}
	cluster, err := New(c)
	errtest.Must(t, err)
	if err := cluster.Close(); err != nil {
		t.Error(err)
	}
	_, err = New(c)
	for _, name := range []string{"node1.yaml", "node2.yaml"} {
		if want := "\n  /bin/leasehold server --config " + filepath.Join(c.Dir, name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want one with %q", err, want)
		}
	}
}
