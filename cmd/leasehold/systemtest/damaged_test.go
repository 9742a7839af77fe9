package systemtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// damage changes one octet of a file, counted from its beginning or, below 0, from its end. Octet 0 cuts the file off.
func damage(t *testing.T, path string, at int) {
	t.Helper()
	b, err := os.ReadFile(path)
	errtest.Must(t, err)
	switch {
	case at == 0:
		// The second half of raft.db may be unused, and its loss is no damage. But bbolt uses at least four pages.
		b = b[:min(len(b)/2, 3*os.Getpagesize())]
	case at > 0:
		b[at] ^= 0x10
	default:
		b[len(b)+at] ^= 0x10
	}
	errtest.Must(t, os.WriteFile(path, b, 0o600))
}

// newestSnapshot waits until a node has a snapshot and returns its directory.
func newestSnapshot(t *testing.T, n *localcluster.Node) string {
	t.Helper()
	var found []string
	clitest.Until(t, clitest.Deadline(t, time.Minute), n.Name+" has a snapshot", func() bool {
		found, _ = filepath.Glob(filepath.Join(n.DataDir(), "snapshots", "*-*-*[0-9]"))
		return len(found) > 0
	})
	return slices.MaxFunc(found, func(a, b string) int { return slices.Compare(snapshotNumbers(a), snapshotNumbers(b)) })
}

// snapshotNumbers are the term, the index and the time in a snapshot's name.
func snapshotNumbers(path string) []uint64 {
	var n [3]uint64
	fmt.Sscanf(filepath.Base(path), "%d-%d-%d", &n[0], &n[1], &n[2])
	return n[:]
}

// wholeLog is all that a node has logged.
func wholeLog(t *testing.T, n *localcluster.Node) string {
	t.Helper()
	told, err := n.Log()
	errtest.Must(t, err)
	return told
}

// TestDamagedNodeRefuses damages a file of a node that was killed, and starts it: it ends with a message that names the file
// and says what to do, and that is not the end of the process by a panic. The others answer all the time. Then it is done as
// the message says: the node joins anew, and has everything.
func TestDamagedNodeRefuses(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "raft.snapshot_bytes=262144") // the leases take three times as much of the log
	source, err := synthetic.New(synthetic.Config{Leases: 20_000, Relays: 20, Seed: 1, Valid: 86400})
	errtest.Must(t, err)
	errtest.Must(t, newAgent(t, c, "damaged", source).Run(clitest.Deadline(t, 2*time.Minute)))
	n := c.Nodes[2]
	for _, d := range []struct {
		file string
		at   int
	}{{"raft.db", 56}, {"raft.db", 0}, {"state.bin", -1000}, {"state.bin", 0}, {"meta.json", 60}} {
		newestSnapshot(t, n)
		errtest.Must(t, n.Kill())
		path := filepath.Join(n.DataDir(), d.file)
		if d.file != "raft.db" {
			path = filepath.Join(newestSnapshot(t, n), d.file)
		}
		damage(t, path, d.at)
		requireRefused(t, n, path)
		requireRejoins(t, c, n, 20_000)
	}
	requireListed(t, c, source)
}

// requireRefused starts a node and fails unless it ends with status 1, after it has named the damaged file and the way out.
func requireRefused(t *testing.T, n *localcluster.Node, path string) {
	t.Helper()
	before := len(wholeLog(t, n))
	errtest.Must(t, n.Start())
	if err := n.AwaitReady(clitest.Deadline(t, time.Minute)); err == nil || !strings.Contains(err.Error(), "exit status 1") {
		t.Fatalf("start with %s damaged: %v, want exit status 1", path, err)
	}
	told := wholeLog(t, n)[before:]
	for _, want := range []string{path, "damaged", "joins again with a new id"} {
		if !strings.Contains(told, want) {
			t.Errorf("%s damaged: the node does not say %q: %s", path, want, told)
		}
	}
	if strings.Contains(told, "panic") || strings.Contains(told, "goroutine ") {
		t.Errorf("%s damaged: the node panics: %s", path, told)
	}
	t.Logf("the end of what it says: %.600s", told[max(0, len(told)-600):])
}
