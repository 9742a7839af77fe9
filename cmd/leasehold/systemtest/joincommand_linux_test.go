package systemtest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestJoinCommandWithoutGossip adds a node that no gossip reaches as docs/operations.md says: by `leasehold join`. The cluster is at the highest format
// level, which the command does not know. An id that is not the node's is refused.
func TestJoinCommandWithoutGossip(t *testing.T) {
	t.Parallel()
	c := newNSCluster(t, 4)
	old, added := c.Nodes[:3], c.Nodes[3]
	join, err := json.Marshal([]string{old[0].Host.AddrPort(5472), old[1].Host.AddrPort(5472), old[2].Host.AddrPort(5472)})
	errtest.Must(t, err)
	for _, n := range old {
		n.configure(t, []string{"cluster.bootstrap_expect=3", "cluster.join=" + string(join)})
		n.Start()
	}
	c.AwaitReady(t)
	ctx := clitest.Deadline(t, time.Minute)
	clitest.Until(t, ctx, "the cluster is at the highest format level", func() bool {
		r, err := old[0].Admin(t).Status(ctx, &adminv1.StatusRequest{})
		return err == nil && len(r.GetNodes()) == 3 && r.GetNodes()[0].GetFormatLevel() == fsm.MaxLevel
	})

	added.Host.Run("nft", `table inet firewall {
		chain in { type filter hook input priority 0; meta l4proto { tcp, udp } th dport 5472 drop; }
		chain out { type filter hook output priority 0; meta l4proto { tcp, udp } th dport 5472 drop; }
	}`)
	added.configure(t, []string{"cluster.bootstrap_expect=0", "cluster.join=" + string(join)})
	added.Start()
	var identity struct {
		NodeID string `json:"node_id"`
	}
	clitest.Until(t, ctx, "the new node has an id", func() bool {
		b, err := os.ReadFile(filepath.Join(added.DataDir, "identity.json"))
		return err == nil && json.Unmarshal(b, &identity) == nil
	})
	command := func(id string) (string, error) {
		return old[0].Host.TryRun(old[0].Binary, "join", "--id", id, "--name", added.Name, "--raft", added.Host.AddrPort(5471), "--grpc", added.GRPC, "--cluster", old[0].GRPC)
	}
	clitest.Until(t, ctx, "the id of no node is refused", func() bool { // the new node may not listen yet
		out, err := command("01234567-89ab-4def-8123-456789abcdef")
		t.Log(out)
		return err != nil && strings.Contains(out, identity.NodeID)
	})
	clitest.Until(t, ctx, "the new node is admitted", func() bool {
		out, err := command(identity.NodeID)
		t.Log(out)
		return err == nil
	})
	c.AwaitReady(t)
}
