package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/internal/notfresh"
)

// TestInterruptedCallAsksNoOtherNode: without the mark, another node is asked when one goes away. Nobody listens there.
func TestInterruptedCallAsksNoOtherNode(t *testing.T) {
	for _, code := range []codes.Code{codes.Unavailable, codes.DeadlineExceeded} {
		gone := status.Error(code, "the node is gone")
		for _, tc := range []struct {
			err   error
			asked int
			text  string
		}{
			{gone, 2, ""},
			{fmt.Errorf("%w: %w", ErrInterrupted, CallError{Err: gone}), 1, "interrupted: the node is gone"},
		} {
			asked := 0
			call := AdminCall{Cluster: []string{"[::1]:1", "[::1]:2"}, Flag: &NodesFlag{}}
			err := call.Ask(t.Context(), func(context.Context, grpc.ClientConnInterface) error {
				asked++
				return tc.err
			})
			if asked != tc.asked || !errors.Is(err, gone) || tc.text != "" && err.Error() != tc.text {
				t.Errorf("%v: %d nodes were asked, want %d; the error is %v", tc.err, asked, tc.asked, err)
			}
		}
	}
}

// TestNodeWithoutLeaderIsExplained: who asks a cluster that has lost its majority is told so, and where to look, whatever the node's words.
func TestNodeWithoutLeaderIsExplained(t *testing.T) {
	const none, behind, look = "knows no leader", "does not have the newest state", "`leasehold status`"
	for _, tc := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("read: %w: wait for read index: %w", cluster.ErrNotFresh, context.DeadlineExceeded), none},
		{fmt.Errorf("find the leader: %w", cluster.ErrNoLeader), none},
		{notfresh.With(notfresh.Behind, cluster.ErrNotFresh), behind},
		{cluster.ErrBusy, cluster.ErrBusy.Error()},
	} {
		call := AdminCall{Cluster: []string{"[::1]:1", "[::1]:2"}}
		err := call.Ask(t.Context(), func(context.Context, grpc.ClientConnInterface) error { return rpc.ToStatus(tc.err) })
		if said := err.Error(); strings.Count(said, tc.want) != 2 || strings.Contains(said, look) != (tc.want == none || tc.want == behind) {
			t.Errorf("%v: said %q", tc.err, said)
		}
	}
}

func TestASingleAddressIsTriedAgainUnlessTheCallMayHaveRun(t *testing.T) {
	for message, want := range map[string]int{grpcNotConnected + grpcDialFailed + "refused": 3, "error reading from server: EOF": 1} {
		conns, call := map[grpc.ClientConnInterface]bool{}, AdminCall{Cluster: []string{"[::1]:1"}, Flag: &NodesFlag{}}
		err := call.Ask(t.Context(), func(_ context.Context, conn grpc.ClientConnInterface) error {
			if conns[conn] = true; len(conns) < 3 {
				return status.Error(codes.Unavailable, message)
			}
			return nil
		})
		if len(conns) != want || (err == nil) != (want == 3) {
			t.Errorf("%s: %d connections, want %d; the error is %v", message, len(conns), want, err)
		}
	}
}
