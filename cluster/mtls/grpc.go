package mtls

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// AuthInfo is the credentials.AuthInfo of a gRPC connection. FromContext uses it to find the connection of a call.
type AuthInfo struct {
	credentials.CommonAuthInfo
	Conn *Conn
}

// AuthType returns "tls", or "clear" for a connection in clear text.
func (a AuthInfo) AuthType() string {
	if a.Conn.Clear() {
		return "clear"
	}
	return "tls"
}

// FromContext returns the connection on which a gRPC call arrived, or nil if the node does not use TLS.
func FromContext(ctx context.Context) *Conn {
	if p, ok := peer.FromContext(ctx); ok {
		if a, ok := p.AuthInfo.(AuthInfo); ok {
			return a.Conn
		}
	}
	return nil
}

// Transport returns c as transport credentials for a gRPC server or client.
func (c *Credentials) Transport() credentials.TransportCredentials { return transport{c} }

type transport struct{ c *Credentials }

// ServerHandshake runs the handshake with a gRPC client and identifies the client.
func (t transport) ServerHandshake(socket net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return handshake(context.Background(), t.c.Server(socket, GRPC)) // gRPC has set a deadline
}

// ClientHandshake runs the handshake with a gRPC server. With TLS, it verifies that the server is a node.
func (t transport) ClientHandshake(ctx context.Context, authority string, socket net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return handshake(ctx, t.c.Client(socket, GRPC, authority))
}

func handshake(ctx context.Context, c *Conn) (net.Conn, credentials.AuthInfo, error) {
	if err := c.Handshake(ctx); err != nil {
		return nil, nil, err
	}
	level := credentials.PrivacyAndIntegrity
	if c.Clear() {
		level = credentials.NoSecurity
	}
	return c, AuthInfo{SecurityLevel: level, Conn: c}, nil
}

// Info returns "tls" as the security protocol.
func (transport) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone returns t itself: no copy is needed, because gRPC cannot modify the credentials.
func (t transport) Clone() credentials.TransportCredentials { return t }

// OverrideServerName does nothing: nodes are verified by their role, not by a server name.
func (transport) OverrideServerName(string) error { return nil }
