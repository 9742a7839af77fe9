package forward

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
)

// Dialer makes connections to other nodes: *rpc.Pool.
type Dialer interface {
	// Conn is the connection to a node's gRPC address; it belongs to the dialer.
	Conn(addr string) (*grpc.ClientConn, error)
}

// Call carries out a call at the leader: by here if n leads, else by there, which forwards it, once. forwarded and hold are as for Await.
func Call[T any](ctx context.Context, n Node, dialer Dialer, forwarded bool, hold time.Duration,
	here func() (T, error), there func(grpc.ClientConnInterface) (T, error),
) (T, error) {
	var none T
	addr, err := Await(ctx, n, forwarded, hold)
	if err != nil {
		return none, fmt.Errorf("find the leader: %w", err)
	}
	if addr == "" {
		return here()
	}
	conn, err := dialer.Conn(addr)
	if err != nil {
		return none, fmt.Errorf("forward the call to the leader at %s: %w", addr, err)
	}
	out, err := there(conn)
	if err != nil {
		p := status.Convert(err).Proto() // as it was, but for who said so
		p.Message = fmt.Sprintf("leader at %s: %s", addr, p.GetMessage())
		return none, status.FromProto(p).Err()
	}
	return out, nil
}

// RequireCaughtUp returns an error that wraps cluster.ErrNotFresh until a node has been ready once. Before that it may not know that its
// caller's certificate is revoked, and the leader believes what a node passes on.
func RequireCaughtUp(n *cluster.Node) error {
	select {
	case <-n.Ready():
		return nil
	default:
		if n.IsLeader() { // it has the whole log
			return nil
		}
		return fmt.Errorf("%w: the node is still starting", cluster.ErrNotFresh)
	}
}
