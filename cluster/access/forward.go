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

// onBehalfKey is the gRPC metadata key that names the original caller of a forwarded call. The value is URL-encoded:
// role=operator&name=alice&from=192.0.2.7:50312.
const onBehalfKey = "leasehold-for"

// certificatesKey is the gRPC metadata key for the certificate chains, in DER, of all who have made or forwarded a call before its sender.
const certificatesKey = "leasehold-for-certificate-bin"

// DialOptions returns the gRPC options for connections to other nodes. They add the original caller's identity to forwarded
// calls.
func (g *Guard) DialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker, o ...grpc.CallOption) error {
			ctx, err := g.onBehalf(ctx, method)
			if err != nil {
				return err
			}
			return next(ctx, method, request, reply, conn, o...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, next grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			ctx, err := g.onBehalf(ctx, method)
			if err != nil {
				return nil, err
			}
			return next(ctx, d, conn, method, o...)
		}),
	}
}

// onBehalf adds the original caller to the metadata of a forwarded call. It adds nothing to calls that the node itself starts.
func (g *Guard) onBehalf(ctx context.Context, method string) (context.Context, error) {
	if _, called := peer.FromContext(ctx); !called || !g.methods[method].passedOn {
		return ctx, nil
	}
	c := g.callOf(ctx, method)
	by := c.by(ctx)
	pairs := []string{onBehalfKey, url.Values{"role": {by.Role}, "name": {by.Name}, "from": {by.From}}.Encode()}
	if c.tls {
		if err := CheckRevoked(ctx); err != nil {
			return nil, err
		}
		conn := mtls.FromContext(ctx)
		var chain []byte
		for _, c := range conn.PeerChain() {
			chain = append(chain, c.Raw...)
		}
		for _, der := range append(forwardedCertificates(ctx, conn), string(chain)) {
			pairs = append(pairs, certificatesKey, der)
		}
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...), nil
}

// forwardedCertificates returns the certificates that a node has sent with a call.
func forwardedCertificates(ctx context.Context, conn *mtls.Conn) []string {
	if who, _ := conn.Identity(); who.Role != mtls.Node && !conn.Clear() {
		return nil
	}
	return metadata.ValueFromIncomingContext(ctx, certificatesKey)
}

// Caller returns the caller of the gRPC call in ctx. For a call that a node has forwarded, it returns the original caller.
func Caller(ctx context.Context) audit.Who {
	c := newCall(ctx, rule{})
	return c.by(ctx)
}

// by returns the original caller if a node has forwarded the call, and otherwise the peer of the connection.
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
