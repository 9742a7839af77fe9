package bulk

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// Retire prepares the server for a planned stop. The server still accepts connections and answers queries, but does not keep connections
// open. It closes an idle connection after one second (RFC 5460 7.4). It closes a busy connection right after its last answer. The
// requestor then reconnects for its next query. If the server's address has moved to another node, the requestor reaches that node.
// Subscriptions end with QueryTerminated, and new ones are refused. Retire may be called more than once, from any goroutine.
func (s *Server) Retire() {
	s.retiring.Store(true)
	s.admission.each((*conn).retire)
}

// idleTimeout is how long a TCP connection may be without a query. After a partial answer the requestor should go to another node, but may first
// ask for its other links. mu is held.
func (c *conn) idleTimeout() time.Duration {
	s := c.server
	if s.retiring.Load() {
		return min(s.config().IdleTimeout, retireIdle)
	}
	if c.partial {
		return min(s.config().IdleTimeout, partialIdle)
	}
	return s.config().IdleTimeout
}

// Drain shuts the server down gracefully. It stops accepting connections, stops reading queries, and ends subscriptions with
// QueryTerminated (RFC 7653 8.4). Then it waits until every connection is closed. Running answers may continue until ctx ends; any that
// remain then end with QueryTerminated (RFC 5460 5.5). Drain may be called more than once, from any goroutine.
func (s *Server) Drain(ctx context.Context) {
	s.beginDrain()
	idle := make(chan struct{})
	go func() {
		defer close(idle)
		s.serving.Wait()
	}()
	select {
	case <-idle:
		return
	case <-ctx.Done():
	}
	ended := 0
	s.admission.each(func(c *conn) {
		ended++
		c.end(endDrain, "the server is shutting down")
	})
	if ended > 0 {
		s.log.Info("answers end with QueryTerminated: the server is shutting down", "connections", ended)
	}
	grace := time.NewTimer(closeGrace)
	defer grace.Stop()
	select {
	case <-idle:
		return
	case <-grace.C:
	}
	s.kill()
	s.admission.each(func(c *conn) { reset(c.socket); c.close() })
	<-idle
}

// beginDrain stops accepting TCP connections and reading queries, once.
func (s *Server) beginDrain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.drained {
		return
	}
	s.drained = true
	close(s.draining)
	s.admission.close()
	if s.listener != nil {
		if err := closeListener(s.listener); err != nil {
			s.log.Warn("cannot close the bulk leasequery listener", "error", err)
		}
	}
	s.admission.each((*conn).drain)
}

func closeListener(l net.Listener) error {
	if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("close listener %v: %w", l.Addr(), err)
	}
	return nil
}

func (s *Server) isDraining() bool {
	select {
	case <-s.draining:
		return true
	default:
		return false
	}
}

// drain stops reading queries from the connection. Running answers continue; when none is left, the connection ends.
func (c *conn) drain() {
	c.mu.Lock()
	c.draining = true
	subscribed := c.subscription != nil
	c.armRead(time.Now())
	c.mu.Unlock()
	signal(c.room)
	if subscribed { // a subscription would never end by itself
		c.end(endDrain, "the server is shutting down")
	}
}

// retire applies the shorter idle timeout to the connection, and ends its subscription, which would not end by itself.
func (c *conn) retire() {
	c.mu.Lock()
	subscribed := c.subscription != nil
	if len(c.queries) == 0 {
		c.armRead(time.Now())
	}
	c.mu.Unlock()
	if subscribed {
		c.end(endRetired, "the server is about to stop; subscribe at another")
	}
}
