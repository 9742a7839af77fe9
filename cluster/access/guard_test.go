package access_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// administration removes members here, or has another node do it.
type administration struct {
	adminv1.UnimplementedAdminServer
	leader adminv1.AdminClient // nil: this node leads
}

// Remove removes every member but n9.
func (a administration) Remove(ctx context.Context, r *adminv1.RemoveRequest) (*adminv1.RemoveResponse, error) {
	if a.leader != nil {
		r.Forwarded = true
		return a.leader.Remove(ctx, r)
	}
	if r.GetId() == "n9" {
		return nil, status.Error(codes.NotFound, "no member n9")
	}
	return &adminv1.RemoveResponse{}, nil
}

// Status tells nothing.
func (administration) Status(context.Context, *adminv1.StatusRequest) (*adminv1.StatusResponse, error) {
	return &adminv1.StatusResponse{}, nil
}

func (a administration) register(s *grpc.Server) {
	adminv1.RegisterAdminServer(s, a)
	ingestv1.RegisterIngestServer(s, feeds{})
}

// compare compares audit lines with those that are wanted.
func compare(t *testing.T, n *node, want ...map[string]any) {
	t.Helper()
	for _, line := range want {
		if line["from"] == nil {
			line["from"] = "127.0.0.1"
		}
	}
	if diff := cmp.Diff(want, n.audited()); diff != "" {
		t.Error(diff)
	}
}

func TestLeaderKnowsForWhomACallIsPassedOn(t *testing.T) {
	w := newWorld(t)
	leader, first := newNode(t, "n1", w.load(mtls.Node, "n1", mtls.Required)), newNode(t, "n2", w.load(mtls.Node, "n2", mtls.Required))
	leader.serveGRPC(administration{}.register)
	first.serveGRPC(administration{leader: adminv1.NewAdminClient(dial(t, leader.addr, first.credentials.Transport(), first.DialOptions()...))}.register)
	alice := adminv1.NewAdminClient(dial(t, first.addr, w.load(mtls.Operator, "Älice & co", mtls.Required).Transport()))
	if _, err := alice.Remove(within(t), &adminv1.RemoveRequest{Id: "n3"}); err != nil {
		t.Fatal(err)
	}
	if _, err := alice.Remove(within(t), &adminv1.RemoveRequest{Id: "n9"}); status.Code(err) != codes.NotFound {
		t.Fatal(err)
	}
	line := func(node string, more ...string) map[string]any {
		m := map[string]any{"node": node, "action": "remove", "role": "operator", "name": "Älice & co"}
		for i := 0; i < len(more); i += 2 {
			m[more[i]] = more[i+1]
		}
		return m
	}
	compare(t, first, line("n2", "on", "n3", "outcome", "done"), line("n2", "on", "n9", "outcome", "failed", "error", "no member n9"))
	compare(t, leader, line("n1", "on", "n3", "outcome", "done", "through", "n2"),
		line("n1", "on", "n9", "outcome", "failed", "error", "no member n9", "through", "n2"))
}

func TestNobodyButANodeIsBelieved(t *testing.T) {
	w := newWorld(t)
	n := newNode(t, "n1", w.load(mtls.Node, "n1", mtls.Required))
	n.serveGRPC(administration{}.register)
	mallory := adminv1.NewAdminClient(dial(t, n.addr, w.load(mtls.Operator, "mallory", mtls.Required).Transport()))
	ctx := metadata.AppendToOutgoingContext(within(t), "leasehold-for", "role=operator&name=alice&from=192.0.2.1:1")
	if _, err := mallory.Remove(ctx, &adminv1.RemoveRequest{Id: "n3"}); err != nil {
		t.Fatal(err)
	}
	_, err := mallory.Remove(ctx, &adminv1.RemoveRequest{Id: "n3", Forwarded: true})
	if why := "only a node may pass calls on (forwarded: true); this is operator mallory"; status.Code(err) != codes.PermissionDenied || status.Convert(err).Message() != why {
		t.Errorf("%v, want %q", err, why)
	}
	compare(t, n, map[string]any{"node": "n1", "action": "remove", "on": "n3", "role": "operator", "name": "mallory", "outcome": "done"},
		map[string]any{"node": "n1", "action": "remove", "on": "n3", "role": "operator", "name": "mallory", "outcome": "refused",
			"error": "only a node may pass calls on (forwarded: true); this is operator mallory"})
}

func TestWhatACallerWritesIsCutShort(t *testing.T) {
	w := newWorld(t)
	n := newNode(t, "n1", w.load(mtls.Node, "n1", mtls.Required))
	n.serveGRPC(administration{}.register)
	kea := dial(t, n.addr, w.load(mtls.Feeder, "kea1", mtls.Required).Transport())
	long := strings.Repeat("ü", 1<<20)
	if _, err := feed(t, kea, long); status.Code(err) != codes.PermissionDenied || len(err.Error()) > 1000 {
		t.Errorf("%v with %d octets", status.Code(err), len(err.Error()))
	}
	if _, err := adminv1.NewAdminClient(kea).Remove(within(t), &adminv1.RemoveRequest{Id: long}); status.Code(err) != codes.PermissionDenied {
		t.Error(err)
	}
	for _, line := range n.audited() {
		if on, _ := line["on"].(string); len(on) > 300 {
			t.Errorf("a line has a name of %d octets", len(on))
		}
	}
}

func TestRolesCountOnceTLSIsRequired(t *testing.T) {
	w := newWorld(t)
	n := newNode(t, "n1", w.load(mtls.Node, "n1", mtls.Prefer))
	n.serveGRPC(administration{}.register)
	reader := dial(t, n.addr, w.load(mtls.Reader, "grafana", mtls.Required).Transport())
	open, err := feed(t, reader, "kea-a")
	errtest.Must(t, err)
	for range 3 {
		if _, err := adminv1.NewAdminClient(reader).Remove(within(t), &adminv1.RemoveRequest{Id: "n3"}); err != nil {
			t.Fatal(err)
		}
	}
	const what, why = "would be refused once cluster.tls.mode is required", "only a feeder may send leases; this is reader grafana"
	if got := n.log.String(); strings.Count(got, what) != 1 || !strings.Contains(got, why) {
		t.Errorf("want one line for the host within a minute, with %q:\n%s", why, got)
	}
	n.credentials.Reconfigure(mtls.Required, nil)
	if err := exchange(open, &ingestv1.FeedRequest{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a session that is open goes on: %v", err)
	}
	if _, err := adminv1.NewAdminClient(reader).Remove(within(t), &adminv1.RemoveRequest{Id: "n3"}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a call on an open connection: %v", err)
	}
}

func TestClearTextOverHTTPIsAnnounced(t *testing.T) {
	w := newWorld(t)
	n := newNode(t, "n1", w.load(mtls.Node, "n1", mtls.Accept))
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	addr := n.serveHTTP()
	for _, path := range []string{"/readyz", "/metrics", "/metrics"} {
		request, err := http.NewRequestWithContext(within(t), http.MethodGet, "http://"+addr+path, nil)
		errtest.Must(t, err)
		answer, err := client.Do(request)
		if err != nil || answer.StatusCode != http.StatusOK {
			t.Fatalf("%s: %v, %v", path, answer, err)
		}
		answer.Body.Close()
	}
	if got := n.log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "only an operator, a reader or support may read the metrics") {
		t.Errorf("want one line about the metrics:\n%s", got)
	}
}

func TestWithoutTLSEverythingPassesAndIsAudited(t *testing.T) {
	n := newNode(t, "n1", nil)
	n.serveGRPC(administration{}.register)
	conn := dial(t, n.addr, nil, n.DialOptions()...)
	if _, err := adminv1.NewAdminClient(conn).Remove(within(t), &adminv1.RemoveRequest{Id: "n3", Forwarded: true}); err != nil {
		t.Error(err)
	}
	if _, err := adminv1.NewAdminClient(conn).Status(within(t), &adminv1.StatusRequest{}); err != nil {
		t.Error(err)
	}
	if _, err := feed(t, conn, "kea-a"); err != nil {
		t.Error(err)
	}
	compare(t, n, map[string]any{"node": "n1", "action": "remove", "on": "n3", "outcome": "done"},
		map[string]any{"node": "n1", "action": "feed", "on": "kea-a", "outcome": "done"})
	if n.log.String() != "" {
		t.Errorf("the log has %s", n.log)
	}
}

// A caller without certificate that tries again and again must not fill the disk.
func TestRefusedAttemptsAreBounded(t *testing.T) {
	w := newWorld(t)
	n := newNode(t, "n1", w.load(mtls.Node, "n1", mtls.Required))
	addr := n.serveHTTP()
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	for i := range 50 {
		request, err := http.NewRequestWithContext(within(t), http.MethodGet, fmt.Sprintf("http://%s/%d", addr, i), nil)
		errtest.Must(t, err)
		answer, err := client.Do(request)
		if err != nil || answer.StatusCode != http.StatusForbidden {
			t.Fatal(answer, err)
		}
		answer.Body.Close()
	}
	for range 50 {
		n.RefusedConnection(mtls.Raft, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2), Port: 1}, mtls.ErrClear)
	}
	compare(t, n, map[string]any{"node": "n1", "action": `call "/0"`, "outcome": "refused",
		"error": `nobody may call "/0": no rule says who`},
		map[string]any{"node": "n1", "action": "connect", "on": "raft", "from": "127.0.0.2", "outcome": "refused", "error": mtls.ErrClear.Error()})
}
