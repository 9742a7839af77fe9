package access

import (
	"net/http"

	"github.com/leasehold/leasehold/cluster/mtls"
)

// HTTP returns a handler that passes authorized requests to next, and refuses the others with status 403. The argument conn is a
// function that returns the connection of a request, usually mtls.FromRequest.
func (g *Guard) HTTP(next http.Handler, conn func(*http.Request) *mtls.Conn) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := call{rule: ruleOf(g.routes, r.URL.Path), port: mtls.HTTP, addr: address(r.RemoteAddr)}
		c.identify(conn(r))
		if why := g.check(&c, nil); why != nil {
			if err := g.settle(&c, c.caller(), "", why); err != nil {
				http.Error(w, err.Error(), http.StatusForbidden)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}
