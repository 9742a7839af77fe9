package access

import (
	"context"
	"net/url"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/leasehold/leasehold/cluster/audit"
	"github.com/leasehold/leasehold/cluster/mtls"
)

// onBehalfKey is the gRPC metadata by which a node says for whom it passes a call on: role=operator&name=alice&from=192.0.2.7:50312, with
// what is not plain ASCII escaped.
const onBehalfKey = "leasehold-for"

// DialOptions are for the connections to other nodes: calls that this node passes on say for whom.
func (g *Guard) DialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker, o ...grpc.CallOption) error {
			return next(g.onBehalf(ctx, method), method, request, reply, conn, o...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, next grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return next(g.onBehalf(ctx, method), d, conn, method, o...)
		}),
	}
}

// onBehalf adds to a call to another node who has called this one. Calls that the node makes for itself have nothing added.
func (g *Guard) onBehalf(ctx context.Context, method string) context.Context {
	if !g.methods[method].passedOn {
		return ctx
	}
	if _, called := peer.FromContext(ctx); !called {
		return ctx
	}
	c := g.callOf(ctx, method)
	by := c.by(ctx)
	return metadata.AppendToOutgoingContext(ctx, onBehalfKey, url.Values{"role": {by.Role}, "name": {by.Name}, "from": {by.From}}.Encode())
}

// Caller is who has made the gRPC call of ctx, also if a node has passed it on.
func Caller(ctx context.Context) audit.Who {
	c := newCall(ctx, rule{})
	return c.by(ctx)
}

// by is who a call is from: whoever has called the node that passes it on, if it is a node that says so.
func (c *call) by(ctx context.Context) audit.Who {
	by := c.caller()
	if c.who.Role != mtls.Node {
		return by
	}
	if said := metadata.ValueFromIncomingContext(ctx, onBehalfKey); len(said) == 1 {
		if v, err := url.ParseQuery(said[0]); err == nil {
			return audit.Who{Role: v.Get("role"), Name: v.Get("name"), From: v.Get("from"), Through: c.who.Name}
		}
	}
	return by
}
