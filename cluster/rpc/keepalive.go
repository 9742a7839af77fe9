package rpc

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
)

// How a client notices that a node is gone without a word. Its host, while octets are on their way to it or while it only is to
// send: pingTimeout (gRPC makes that TCP_USER_TIMEOUT, which bounds unanswered keepalive probes too). Its process alone, which is
// frozen while its kernel acknowledges: pingInterval and pingTimeout; gRPC allows clients no shorter interval than 10 s. One that is gone
// before there is a connection: connectTimeout, in which a lost SYN is sent again twice.
const (
	connectTimeout    = 4 * time.Second
	pingInterval      = 10 * time.Second
	pingTimeout       = 5 * time.Second
	keepAliveIdle     = 2 * time.Second
	keepAliveInterval = time.Second
	keepAliveCount    = 3
)

// How a server notices that a client is gone, host or process: an HTTP/2 ping after this long without a sign of life. Clients may
// send theirs twice as often as ours do.
const (
	serverPingInterval = 2 * time.Second
	minClientPing      = pingInterval / 2
)

// Dialer makes the TCP connections of gRPC clients that notice when a node is gone (Vigilant).
func Dialer() net.Dialer {
	return net.Dialer{KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount,
	}}
}

// Vigilant is what every gRPC client of a node needs besides credentials: to notice in seconds that the node is gone, and to
// find it when it comes back at another address.
func Vigilant() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithResolvers(byName{resolver.Get("passthrough")}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: connectTimeout}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: pingTimeout}),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			d := Dialer()
			return d.DialContext(ctx, "tcp", addr)
		}),
	}
}

// byName hands names to the dialer, which looks them up for each new connection. gRPC's own resolver, in whose place it is, looks
// a name up again only after 30 s.
type byName struct{ resolver.Builder }

// Scheme is the scheme that gRPC uses for a node's address without one.
func (byName) Scheme() string { return "dns" }
