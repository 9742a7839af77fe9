package mtls

import "net"

// Listener wraps ln, the listener of the Raft or HTTP port, so that Accept returns a *Conn. Closing the returned listener closes
// ln.
func (c *Credentials) Listener(ln net.Listener, port Port) net.Listener { return listener{ln, c, port} }

type listener struct {
	net.Listener
	credentials *Credentials
	port        Port
}

// Accept returns the next connection without waiting for its handshake.
func (l listener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.credentials.Server(socket, l.port), nil
}
