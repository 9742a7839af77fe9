package nodeclient

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// fixedSearch is a fake node that gives the same answer to every search.
type fixedSearch struct {
	adminv1.UnimplementedSearchServer
	answer *adminv1.FindResponse
}

func (s fixedSearch) Find(context.Context, *adminv1.FindRequest) (*adminv1.FindResponse, error) {
	return s.answer, nil
}

func TestAnOldNodeGivesNoWholeExport(t *testing.T) {
	start := func(answer *adminv1.FindResponse) string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		errtest.Must(t, err)
		s := grpc.NewServer()
		adminv1.RegisterSearchServer(s, fixedSearch{answer: answer})
		go func() { _ = s.Serve(l) }() // Serve returns when the cleanup calls s.Stop
		t.Cleanup(s.Stop)
		return l.Addr().String()
	}
	old, current := start(&adminv1.FindResponse{}), start(&adminv1.FindResponse{Customers: true, RelayLeases: new(uint64)})
	for _, request := range []*adminv1.FindRequest{{Relay: "bng-7", Export: true}, {Text: "miller", Customers: true, Export: true}} {
		for _, nodes := range [][]string{{old}, {old, current}} {
			r, err := Find(t.Context(), &cli.AdminCall{Cluster: nodes}, request)
			errtest.Must(t, err)
			if upgraded := len(nodes) > 1; r.GetCustomers() != upgraded || (r.GetCutShort() == "") != upgraded {
				t.Errorf("%v at %d nodes: %v", request, len(nodes), r)
			}
		}
	}
}
