package status

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// relayEcho is a fake node that cannot select a relay by name. It lists one binding, and puts the relay-id of the request into that binding's source.
type relayEcho struct {
	adminv1.UnimplementedAdminServer
}

func (relayEcho) ListBindings(r *adminv1.ListBindingsRequest, out adminv1.Admin_ListBindingsServer) error {
	b := &adminv1.Binding{Address: "192.0.2.1", Ipv4: &adminv1.Lease4{}, Source: fmt.Sprintf("id-%x", r.GetRelayId())}
	return out.Send(&adminv1.ListBindingsResponse{Bindings: []*adminv1.Binding{b}})
}

type twoRelays struct {
	adminv1.UnimplementedPolicyServer
}

func (twoRelays) Get(context.Context, *adminv1.GetPolicyRequest) (*adminv1.GetPolicyResponse, error) {
	return &adminv1.GetPolicyResponse{Policy: []byte(`{"relays":[{"name":"bng-7","relay_id":"0003000100005e005307"},{"name":"bng-8"}]}`)}, nil
}

func TestBindingsTakesTheNameOfARelayAtAnOldNode(t *testing.T) {
	start := func(withPolicy bool) string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		errtest.Must(t, err)
		s := grpc.NewServer()
		adminv1.RegisterAdminServer(s, relayEcho{})
		if withPolicy {
			adminv1.RegisterPolicyServer(s, twoRelays{})
		}
		go func() { _ = s.Serve(l) }() // it ends with Stop
		t.Cleanup(s.Stop)
		return l.Addr().String()
	}
	with, without := start(true), start(false)
	for _, tc := range []struct{ at, args, want string }{
		{with, "bng-7", "id-0003000100005e005307"},
		{with, "bng-7 -4", "id-0003000100005e005307"},
		{with, "text:bng-7", "id-626e672d37"},
		{with, "bng-9 -4", "id-626e672d39"},
		{with, "bng-8", "leasehold relays bng-8"},
		{with, "bng-9", "no relay of the policy has this name"},
		{without, "0a0b0c", "id-0a0b0c"},
		{without, "bng-7 -4", "id-626e672d37"},
		{without, "bng-7", "the policy must be read"},
	} {
		out, _, err := inProcess(t, append([]string{"bindings", "--json", "--cluster", tc.at, "--relay-id"}, strings.Fields(tc.args)...)...)
		if (err == nil) != strings.HasPrefix(tc.want, "id-") || !strings.Contains(fmt.Sprint(out, err), tc.want) {
			t.Errorf("--relay-id %s: %q, %v; want %q", tc.args, out, err, tc.want)
		}
	}
	for _, name := range []string{"bng-7", "bng-8"} {
		if _, said, _ := inProcess(t, "bindings", "--cluster", with, "-4", "--relay-id", name); !strings.Contains(said, "lack its relay-id are missing") {
			t.Errorf("--relay-id %s does not warn: %q", name, said)
		}
	}
	if out, _, err := inProcess(t, "bindings", "--cluster", with, "--relay", "bng-7"); out != "" || !strings.Contains(fmt.Sprint(err), "upgrade it") {
		t.Errorf("--relay: %q, %v", out, err)
	}
}
