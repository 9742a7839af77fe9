package access_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// feed begins a session and returns how it went.
func feed(t *testing.T, conn *grpc.ClientConn, source string) (ingestv1.Ingest_FeedClient, error) {
	t.Helper()
	stream, err := ingestv1.NewIngestClient(conn).Feed(within(t))
	errtest.Must(t, err)
	return stream, exchange(stream, &ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{Hello: &ingestv1.Hello{Source: source}}})
}

func exchange(stream ingestv1.Ingest_FeedClient, r *ingestv1.FeedRequest) error {
	_ = stream.Send(r) // Recv tells why
	_, err := stream.Recv()
	return err
}

func TestFeederSendsItsOwnSources(t *testing.T) {
	w := newWorld(t)
	n := newNode(t, "n1", w.load(mtls.Node, "n1", mtls.Required))
	n.serveGRPC(administration{}.register)
	kea := dial(t, n.addr, w.load(mtls.Feeder, "kea1", mtls.Required, "kea-a", "kea-b").Transport())
	for range 3 {
		if _, err := feed(t, kea, "kea-b"); err != nil {
			t.Error(err)
		}
	}
	const why = `feeder kea1 may not send leases of source "kea1"; its sources: kea-a, kea-b`
	if _, err := feed(t, kea, "kea1"); status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), why) {
		t.Errorf("%v, want %q", err, why)
	}
	const other = "only a feeder may send leases; this is operator alice"
	if _, err := feed(t, dial(t, n.addr, w.load(mtls.Operator, "alice", mtls.Required).Transport()), "alice"); status.Convert(err).Message() != other {
		t.Errorf("%v, want %q", err, other)
	}
	compare(t, n, map[string]any{"node": "n1", "action": "feed", "on": "kea-b", "role": "feeder", "name": "kea1", "outcome": "done"},
		map[string]any{"node": "n1", "action": "feed", "on": "kea1", "role": "feeder", "name": "kea1", "outcome": "refused", "error": why},
		map[string]any{"node": "n1", "action": "feed", "role": "operator", "name": "alice", "outcome": "refused", "error": other})
}
