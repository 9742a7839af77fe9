package status

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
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
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clitest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestStatusTellsOfWrongWallClocks(t *testing.T) {
	r := &adminv1.StatusResponse{Nodes: []*adminv1.NodeStatus{
		{Name: "node1", WallOffsetMs: 3_600_000}, {Name: "node2", WallOffsetMs: -61_000}, {Name: "node3", WallOffsetMs: 59_000}, {Name: "node4", State: "unreachable"},
	}}
	var out strings.Builder
	if err := printStatus(&out, r, nil, func() []string { return nil }); err != nil {
		t.Fatal(err)
	}
	want := "\n\nthe wall clock of node1 is 1h0m0s ahead of cluster time\nthe wall clock of node2 is 1m1s behind cluster time\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("%q, want it to end with %q", out.String(), want)
	}
	if got := statusJSON(r).Nodes[1].WallOffsetMS; got != -61_000 {
		t.Errorf("wall_offset_ms is %d, want -61000", got)
	}
}

// TestStatusTellsWhatIsMissing: whoever sets up a cluster is told which port is closed, and which node has an old cluster's data.
func TestStatusTellsWhatIsMissing(t *testing.T) {
	const joining, lost = "joining: the node is not a member of a cluster yet", "no leader: the node does not know who leads the cluster"
	starting := &adminv1.NodeStatus{Name: "node1", State: "starting", Voter: true, RaftAddress: "[2001:db8::1]:5471", Reasons: []string{joining, lost}}
	founding := func(expected uint32, nodes ...*adminv1.NodeStatus) *adminv1.StatusResponse {
		return &adminv1.StatusResponse{Founding: &adminv1.Founding{Expected: expected, Nodes: nodes}}
	}
	for name, tc := range map[string]struct {
		status *adminv1.StatusResponse
		want   string // at the end; empty: nothing is said
	}{
		"a node is missing":  {founding(3, starting, starting), "(5472, TCP and UDP)\n"},
		"all are there":      {founding(1, starting), ""},
		"its port is closed": {founding(1, &adminv1.NodeStatus{Name: "node2", State: "unreachable", Voter: true, GrpcAddress: "[2001:db8::2]:5470"}), "all nodes must be able to reach [2001:db8::2]:5470 (TCP)\n"},
		"an old cluster":     {founding(0, starting, &adminv1.NodeStatus{Name: "node3", State: "candidate", Reasons: []string{lost}}), "they have no cluster yet that it could join\n"},
		"a cluster to join":  {founding(0, starting, &adminv1.NodeStatus{Name: "node3", State: "leader", Ready: true}), ""},
		"cut off":            {&adminv1.StatusResponse{Leader: "node2", Nodes: []*adminv1.NodeStatus{starting}}, "its port 5471 is not open to all nodes (TCP)\n"},
		"gone": {&adminv1.StatusResponse{Leader: "node2", Nodes: []*adminv1.NodeStatus{{Name: "node3", State: "unreachable", GrpcAddress: "[2001:db8::3]:5470",
			Reasons: []string{"dial tcp [2001:db8::3]:5470: connect: connection refused"}}}}, "node3 does not answer at [2001:db8::3]:5470: connection refused\n"},
		"who may ask": {&adminv1.StatusResponse{Leader: "node2", Nodes: []*adminv1.NodeStatus{{Name: "node1"}, {Name: "node2", Policy: "a"}, {Name: "node3", Policy: "b"}}},
			"node2 and node3 do not answer all relays alike: compare `requestors`, `relay_data`, `active` and `sensitive_options` in their leasehold.yaml\n"},
		"who may ask, during an upgrade": {&adminv1.StatusResponse{Leader: "node2", Nodes: []*adminv1.NodeStatus{{Name: "node1", Policy: "a", Version: "1"}, {Name: "node2", Policy: "b"}}}, ""},
		"no leader":                      {&adminv1.StatusResponse{Nodes: []*adminv1.NodeStatus{starting}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			if err := printStatus(&out, tc.status, nil, func() []string { return nil }); err != nil {
				t.Fatal(err)
			}
			_, below, said := strings.Cut(out.String()[strings.Index(out.String(), "\nnode"):], "\n\n")
			if said != (tc.want != "") || !strings.HasSuffix(below, tc.want) {
				t.Errorf("%q, want below the table %q", out.String(), tc.want)
			}
		})
	}
}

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
	clitest.Must(t, os.WriteFile(file, fmt.Appendf(nil, "grpc: {listen: %q}\nhttp: {listen: %q}\n", (&clitest.StatusServer{}).Start(t), health.Listener.Addr()), 0o600))
	if _, said, err := inProcess(t, "status"); err != nil || !strings.HasPrefix(said, "leasehold: this machine's node was removed from the cluster") {
		t.Errorf("said %q, %v", said, err)
	}
}

// TestStatusTellsOfTrouble: who looks at the nodes alone learns that a DHCP server has stopped. Scripts ask `leasehold sources --json`.
func TestStatusTellsOfTrouble(t *testing.T) {
	for trouble, want := range map[string]string{"": "", "connection refused": "\n\n`leasehold sources` has remarks on 2 sources\n"} {
		node := (&clitest.StatusServer{Leader: "node1", Fed: []string{"kea-a", "kea-b"}, Trouble: trouble}).Start(t)
		if out, said, err := inProcess(t, "status", "--cluster", node); err != nil || said != "" || !strings.HasSuffix(out, want) || want == "" && strings.Contains(out, "trouble") {
			t.Errorf("trouble %q: %v, said %q, printed:\n%s", trouble, err, said, out)
		}
	}
}

// TestStatusOfWhatIsNotKnown: a node that is off has no age of its state, and one that has just started no cluster's id.
func TestStatusOfWhatIsNotKnown(t *testing.T) {
	r := &adminv1.StatusResponse{Nodes: []*adminv1.NodeStatus{{Name: "node1", FreshMs: math.MaxUint64}, {Name: "node2"}}}
	if nodes := statusJSON(r).Nodes; nodes[0].FreshMS != math.MaxUint64 || nodes[1].FreshMS != 0 {
		t.Errorf("fresh_ms is %d and %d, want %d, as scripts know it, and 0", nodes[0].FreshMS, nodes[1].FreshMS, uint64(math.MaxUint64))
	}
	var out strings.Builder
	if err := printStatus(&out, r, nil, func() []string { return nil }); err != nil || !strings.HasPrefix(out.String(), "cluster -  leader none  term 0  server DUID -\n") {
		t.Errorf("%v:\n%s", err, out.String())
	}
}

func TestStatusAdvisesRenewalOnlyWhenItIsDue(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for _, tc := range []struct {
		issuer         string
		lifetime, left time.Duration
		want           string // the end of the line
	}{
		{"company", day, 20 * time.Hour, " UTC\n"},
		{"company", day, time.Hour, "; renew it (docs/security.md)\n"},
		{"isp cluster authority", 398 * day, 20 * day, "`leasehold tls node` (docs/security.md)\n"},
	} {
		end := now.Add(tc.left)
		shown := &x509.Certificate{Issuer: pkix.Name{CommonName: tc.issuer}, NotBefore: end.Add(-tc.lifetime), NotAfter: end}
		var out strings.Builder
		printFirstEnd(&out, []*adminv1.NodeStatus{{Name: "n1", TlsNotAfter: end.Unix()}}, shown, now)
		if !strings.HasSuffix(out.String(), tc.want) {
			t.Errorf("%+v: %q", tc, &out)
		}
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
		r, _, err := askStatus(t.Context(), cli.AdminCall{Cluster: c.cluster, Timeout: time.Minute}, false)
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
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	member := (&clitest.StatusServer{Leader: "node2"}).Start(t)
	call := cli.AdminCall{Cluster: []string{silent.Addr().String(), member}, Timeout: 10 * time.Second}
	r, _, err := askStatus(t.Context(), call, false)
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
