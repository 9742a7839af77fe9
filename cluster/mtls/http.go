package mtls

import (
	"context"
	"net"
	"net/http"
)

type connKey struct{}

// ConnContext is meant for http.Server.ConnContext. It stores the connection in the context, so that FromRequest can return it.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if own, ok := c.(*Conn); ok {
		return context.WithValue(ctx, connKey{}, own)
	}
	return ctx
}

// FromRequest returns the connection on which an HTTP request arrived, or nil if the node does not use TLS.
func FromRequest(r *http.Request) *Conn {
	c, _ := r.Context().Value(connKey{}).(*Conn)
	return c
}
