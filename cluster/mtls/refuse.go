package mtls

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// A peer that is refused repeatedly is logged at most once per refusalEvery.
const (
	refusalEvery = time.Minute
	maxRefused   = 256 // hosts that are remembered
)

// refusals bounds the log lines about refused peers. The zero value is ready for use.
type refusals struct {
	mu   sync.Mutex
	told map[string]time.Time // when each host was last logged
}

// due reports whether a refusal of host should be logged now.
func (r *refusals) due(host string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.told[host]; ok && now.Sub(last) < refusalEvery {
		return false
	}
	if r.told == nil {
		r.told = map[string]time.Time{}
	}
	if len(r.told) >= maxRefused {
		for h, last := range r.told {
			if now.Sub(last) >= refusalEvery {
				delete(r.told, h)
			}
		}
		if len(r.told) >= maxRefused {
			return false
		}
	}
	r.told[host] = now
	return true
}

// failed handles a failed handshake. For an accepted connection it counts and logs the refusal. For a dialled connection the
// caller gets the error, and the next attempt may switch between TLS and clear text.
func (c *Credentials) failed(conn *Conn, err error) {
	if conn.addr != "" {
		if mode := c.Mode(); mode != Accept && mode != Prefer || !refusal(err) {
			return
		}
		c.fallbacks.refused(conn.addr, conn.secure)
		if conn.secure && c.refused.due(conn.addr, time.Now()) {
			c.log.Warn("a node does not accept TLS; connecting in clear text (not allowed once cluster.tls.mode is required)", "port", string(conn.port), "peer", conn.addr, "error", err)
		}
		return
	}
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
		return // the peer sent nothing, like the health check of a load balancer
	}
	c.Refused(conn.port, conn.RemoteAddr(), err)
	if c.told != nil {
		c.told(conn.port, conn.RemoteAddr(), err)
	}
}

// Refused counts a refused peer in the metric MetricRefused, and logs a warning at most once a minute for each host.
func (c *Credentials) Refused(port Port, peer net.Addr, err error) {
	c.metrics.refused.WithLabelValues(string(port)).Inc()
	if c.refused.due(hostOf(peer), time.Now()) {
		c.log.Warn("refused a connection to a port of the cluster", "port", string(port), "peer", peer.String(), "error", explain(err))
	}
}

// explain adds advice for the operator to a TLS alert from the peer.
func explain(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return fmt.Errorf("%w; the peer does not accept this node's certificate: compare cluster.tls.ca on both sides, and see `leasehold tls revoked`", err)
	}
	return err
}

func hostOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}
