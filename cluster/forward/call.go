package forward

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// Dialer provides gRPC connections to other nodes. *rpc.Pool implements it.
type Dialer interface {
	// Conn returns a connection to a node's gRPC address. The dialer owns the connection: the caller must not close it.
	Conn(addr string) (*grpc.ClientConn, error)
}

// Call runs a request on the leader. It takes two callbacks, named "here" and "there". If n is the leader, Call runs the callback
// "here". Otherwise Call runs the callback "there" once, with a connection to the leader. The argument "forwarded" is true if another node
// has already forwarded the request to n. The argument "hold" is the timeout for finding a leader; see Await.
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
		p := status.Convert(err).Proto() // keep the status, and add the leader's address to its message
		p.Message = fmt.Sprintf("leader at %s: %s", addr, p.GetMessage())
		return none, status.FromProto(p).Err()
	}
	return out, nil
}
