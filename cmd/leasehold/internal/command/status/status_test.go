package status

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestStatusWithoutLeader: scripts are told on standard error, because the exit status says only that a node has answered.
func TestStatusWithoutLeader(t *testing.T) {
	for leader, want := range map[string]string{"": "leasehold: no node that was asked knows a leader", "node1": ""} {
		out, said, err := inProcess(t, "status", "--json", "--cluster", (&clitest.StatusServer{Leader: leader}).Start(t))
		if err != nil || !strings.HasPrefix(out, "{") || !strings.HasPrefix(said, want) || want == "" && said != "" {
			t.Errorf("leader %q: printed %q, said %q, %v", leader, out, said, err)
		}
	}
}

// TestStatusOfARemovedNode: it knows no leader because it is no member, and not because the cluster has none.
func TestStatusOfARemovedNode(t *testing.T) {
	clitest.NoIdentity(t)
	health := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "not ready: removed: the node is no longer a member of the cluster", http.StatusServiceUnavailable)
	}))
	defer health.Close()
	file := filepath.Join(t.TempDir(), "leasehold.yaml")
	t.Setenv(cli.NodeFileVariable, file)
	t.Setenv(cli.ClusterVariable, "")
	errtest.Must(t, os.WriteFile(file, fmt.Appendf(nil, "grpc: {listen: %q}\nhttp: {listen: %q}\n", (&clitest.StatusServer{}).Start(t), health.Listener.Addr()), 0o600))
	if _, said, err := inProcess(t, "status"); err != nil || !strings.HasPrefix(said, "leasehold: this machine's node was removed from the cluster") {
		t.Errorf("said %q, %v", said, err)
	}
}

// TestStatusOfAnOlderNodeHasFindings: the command makes them itself from what such a node can say.
func TestStatusOfAnOlderNodeHasFindings(t *testing.T) {
	node := (&clitest.StatusServer{Leader: "node1", WallOffset: time.Hour}).Start(t)
	if out, said, err := inProcess(t, "status", "--cluster", node); err != nil || said != "" || !strings.Contains(out, "\n\nWARNING: The wall clock of node1 is 1h0m0s ahead of cluster time [clock]\n") {
		t.Errorf("%v, said %q, printed:\n%s", err, said, out)
	}
}

// TestStatusOfWhatIsNotKnown: a node that is off has no age of its state, and one that has just started no cluster's id.
func TestStatusOfWhatIsNotKnown(t *testing.T) {
	r := &adminv1.StatusResponse{Nodes: []*adminv1.NodeStatus{{Name: "node1", FreshMs: math.MaxUint64}, {Name: "node2"}}}
	if nodes := statusJSON(r).Nodes; nodes[0].FreshMS != math.MaxUint64 || nodes[1].FreshMS != 0 {
		t.Errorf("fresh_ms is %d and %d, want %d, as scripts know it, and 0", nodes[0].FreshMS, nodes[1].FreshMS, uint64(math.MaxUint64))
	}
	var out strings.Builder
	if err := printStatus(&out, r); err != nil || !strings.HasPrefix(out.String(), "cluster -  leader none  term 0  server DUID -\n") {
		t.Errorf("%v:\n%s", err, out.String())
	}
}

// TestStatusAsksOnWhereNoLeaderIsKnown: a node that has only just started does not answer for the cluster, unless it is all there is.
func TestStatusAsksOnWhereNoLeaderIsKnown(t *testing.T) {
	started, member := (&clitest.StatusServer{}).Start(t), (&clitest.StatusServer{Leader: "node2"}).Start(t)
	for _, c := range []struct {
		cluster []string
		leader  string
	}{
		{[]string{started, member}, "node2"},
		{[]string{member, started}, "node2"},
		{[]string{started}, ""},
	} {
		r, err := fetchStatus(t.Context(), cli.AdminCall{Cluster: c.cluster, Timeout: time.Minute}, false)
		if err != nil {
			t.Fatalf("status: %v", err)
		}
		if r.GetLeader() != c.leader {
			t.Errorf("leader %q, want %q", r.GetLeader(), c.leader)
		}
	}
}

// TestStatusAsksOnWhereNobodySpeaks: a node whose host is gone, and a port where something else listens, cost no answer of the next.
func TestStatusAsksOnWhereNobodySpeaks(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // connects, and says nothing
	errtest.Must(t, err)
	defer silent.Close()
	member := (&clitest.StatusServer{Leader: "node2"}).Start(t)
	call := cli.AdminCall{Cluster: []string{silent.Addr().String(), member}, Timeout: 10 * time.Second}
	r, err := fetchStatus(t.Context(), call, false)
	if err != nil || r.GetLeader() != "node2" {
		t.Errorf("leader %q, error %v", r.GetLeader(), err)
	}
	err = call.Do(t.Context(), func(ctx context.Context, admin adminv1.AdminClient) error {
		_, err := admin.Status(ctx, &adminv1.StatusRequest{})
		return err
	})
	if err != nil {
		t.Errorf("a command fails, although one node answers: %v", err)
	}
}

func TestStatusDoesNotDenyALeaderThatItCannotSee(t *testing.T) {
	var out strings.Builder
	errtest.Must(t, printStatus(&out, &adminv1.StatusResponse{Nodes: []*adminv1.NodeStatus{
		{Name: "n1", State: "unreachable"}, {Name: "n2", State: "follower", Ready: true}, {Name: "n3", State: "candidate"}}}))
	if got := out.String(); !strings.Contains(got, "leader unknown") || strings.Contains(got, "has no leader") {
		t.Error(got)
	}
}
