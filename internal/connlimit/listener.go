package connlimit

import "net"

// Listener returns a listener that admits each connection of inner to the Limiter. It closes with inner.
func (l *Limiter) Listener(inner net.Listener) net.Listener { return listener{inner, l} }

// Of returns the Limiter of a listener, for the server that knows which connections are busy; nil if it has none.
func Of(l net.Listener) *Limiter {
	limited, _ := l.(listener)
	return limited.limiter
}

type listener struct {
	net.Listener
	limiter *Limiter
}

// Accept waits for a connection, and makes room for it.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.limiter.Admit(c)
	}
	return c, err
}
