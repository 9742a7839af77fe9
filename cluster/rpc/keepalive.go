package rpc

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"

	"github.com/leasehold/leasehold/internal/dnscache"
)

// Timeouts by which a client detects a node that has failed silently. A dead host is detected after pingTimeout, whether the client is sending
// or idle: gRPC sets it as TCP_USER_TIMEOUT, which also limits unanswered keepalive probes. A frozen process, whose kernel still acknowledges,
// is detected after pingInterval plus pingTimeout; gRPC allows clients no interval below 10 s. A node that is down before the connection
// exists is detected after connectTimeout, which leaves time to resend a lost SYN twice.
const (
	connectTimeout    = 4 * time.Second
	pingInterval      = 10 * time.Second
	pingTimeout       = 5 * time.Second
	keepAliveIdle     = 2 * time.Second
	keepAliveInterval = time.Second
	keepAliveCount    = 3
)

// A server detects a failed client, host or process, with an HTTP/2 ping after serverPingInterval of silence. It allows clients to ping twice
// as often as our own clients do.
const (
	serverPingInterval = 2 * time.Second
	minClientPing      = pingInterval / 2
)

// Dialer returns the TCP dialer for gRPC connections to a node (see the function Vigilant). The dialer's keepalive settings detect a failed
// node within seconds.
func Dialer() net.Dialer {
	return net.Dialer{KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount,
	}}
}

// Vigilant returns the dial options that every gRPC client of a node needs, besides credentials. With these options the client detects a
// failed node within seconds. The client also resolves the node's host name again for each new connection, in case the node's address has
// changed. While DNS fails, it uses the last address.
func Vigilant() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithResolvers(byName{resolver.Get("passthrough")}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: connectTimeout}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: pingTimeout}),
		WithNames(new(dnscache.Cache)),
	}
}

// WithNames is an option after those of Vigilant, for clients that share what they know of host names.
func WithNames(names *dnscache.Cache) grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return names.Dial(ctx, Dialer(), addr) })
}

// byName is a resolver that passes host names to the dialer, which resolves them for each new connection. It replaces gRPC's DNS resolver,
// which resolves a name again only after 30 s.
type byName struct{ resolver.Builder }

// Scheme returns "dns", the scheme that gRPC assumes for an address without a scheme.
func (byName) Scheme() string { return "dns" }
