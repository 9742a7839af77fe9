package systemtest

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestDivergedNodeTakesItselfOut changes one octet of a binding in the log of a stopped node, under checksums that fit: nothing
// that reads the log notices. The node applies it and serves it, until a checkpoint of the others tells it.
func TestDivergedNodeTakesItselfOut(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	clitest.Until(t, clitest.Deadline(t, time.Minute), "entries are hashed", func() bool {
		r, err := adminOf(t, c.Nodes[0]).Status(t.Context(), &adminv1.StatusRequest{})
		if err != nil || len(r.GetNodes()) != 3 {
			return false
		}
		for _, n := range r.GetNodes() {
			if n.GetFormatLevel() != fsm.MaxLevel || n.GetMaxFormatLevel() != fsm.MaxLevel {
				return false
			}
		}
		return true
	})
	source, err := synthetic.New(synthetic.Config{Leases: 2_000, Relays: 20, Seed: 1, Valid: 86400})
	errtest.Must(t, err)
	errtest.Must(t, newAgent(t, c, "diverged", source).Run(clitest.Deadline(t, time.Minute)))
	requireSameState(t, c)
	n := c.Nodes[2]
	errtest.Must(t, n.Kill())
	changeEntry(t, filepath.Join(n.DataDir(), "raft.db"))
	before := len(wholeLog(t, n))
	errtest.Must(t, n.Start())
	select {
	case <-n.Exited():
	case <-clitest.Deadline(t, 2*time.Minute).Done():
		t.Fatal("the node goes on")
	}
	told := wholeLog(t, n)[before:]
	for _, want := range []string{"diverged from the cluster", n.DataDir(), "empty the directory so that it joins again with a new id"} {
		if !strings.Contains(told, want) {
			t.Errorf("the node does not say %q: %s", want, told)
		}
	}
	t.Logf("the end of what it says: %s", told[max(0, len(told)-3000):])
	requireStaysOut(t, n)
	requireRejoins(t, c, n, 2_000)
}

// requireStaysOut wants a node that has diverged not to start again.
func requireStaysOut(t *testing.T, n *localcluster.Node) {
	t.Helper()
	why, err := os.ReadFile(filepath.Join(n.DataDir(), "diverged.txt"))
	if err != nil || !strings.Contains(string(why), "diverged from the cluster") {
		t.Errorf("the data directory says %q, %v", why, err)
	}
	errtest.Must(t, n.Start())
	if err := n.AwaitReady(clitest.Deadline(t, time.Minute)); err == nil || !strings.Contains(err.Error(), "exit status 1") || !strings.Contains(err.Error(), "joins again") {
		t.Errorf("started again: %v", err)
	}
}

// changeEntry changes the newest binding in a Raft log.
func changeEntry(t *testing.T, path string) {
	t.Helper()
	log, err := raftlog.Open(path)
	errtest.Must(t, err)
	defer func() {
		if err := log.Close(); err != nil {
			t.Error(err)
		}
	}()
	last, err := log.LastIndex()
	errtest.Must(t, err)
	for ; last > 0; last-- {
		var l raft.Log
		errtest.Must(t, log.GetLog(last, &l))
		if l.Type != raft.LogCommand || fsm.Type(l.Data[3]) != fsm.TypeChanges {
			continue
		}
		at := bytes.LastIndex(l.Data, []byte{128, 0x20, 1}) // the length and the address of a binding's prefix, 2001:...
		if at < 0 {
			continue
		}
		l.Data[at+16] ^= 0x40
		fsm.Seal(l.Data, binding.Time(binary.BigEndian.Uint64(l.Data[8:])))
		errtest.Must(t, log.StoreLogs([]*raft.Log{&l}))
		return
	}
	t.Fatal("no binding is in the log")
}
