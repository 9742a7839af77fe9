package kea

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"log/slog"
	"net/http"
	"time"

	"golang.org/x/time/rate"
)

// Timeouts and limits of the listener for pushes. Kea's own timeout is 10 s.
const (
	pushHold      = 9500 * time.Millisecond // the longest wait for the cluster's acknowledgement of a push
	pushHoldShort = 250 * time.Millisecond  // replaces pushHold while the cluster acknowledges nothing
	pushHeader    = 10 * time.Second        // timeout for reading a request's header
	pushRead      = 30 * time.Second        // timeout for reading a request
	pushWrite     = 60 * time.Second        // timeout for handling a request and writing its answer
	pushIdle      = time.Hour               // idle timeout: Kea keeps its connections, and may lose an update when one is closed
	pushConns     = 256                     // the most open connections
	pushDrain     = 2 * time.Second         // time for running requests to finish at shutdown
)

// Serve acts as a backup peer of Kea's HA hook, and receives the lease updates that the hook sends. It returns nil when ctx ends, or
// immediately if ServerConfig.Push is nil. It returns an error if the listener fails. Call Serve once, concurrently with Run.
func (s *Server) Serve(ctx context.Context) error {
	if s.config.Push == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.introduce()
	h := &pushHandler{server: s, started: s.config.now(), ending: ctx.Done()}
	h.user, h.password = sha256.Sum256([]byte(s.config.PushUser)), sha256.Sum256([]byte(s.config.PushPassword))
	conns := newConnections(s)
	server := &http.Server{
		Handler: h, ReadHeaderTimeout: pushHeader, ReadTimeout: pushRead, WriteTimeout: pushWrite, IdleTimeout: pushIdle, MaxHeaderBytes: 16 << 10,
		ErrorLog:                     log.New(&errorWriter{s.log, rate.NewLimiter(rate.Every(time.Second), 20)}, "", 0),
		ConnContext:                  conns.admit,
		ConnState:                    conns.note,
		TLSNextProto:                 map[string]func(*http.Server, *tls.Conn, http.Handler){}, // HTTP/1.1 alone, as Kea speaks it
		DisableGeneralOptionsHandler: true,
	}
	l := s.config.Push
	if s.config.PushTLS != nil {
		l = tls.NewListener(l, s.config.PushTLS)
	}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	select {
	case err := <-failed:
		cancel()
		err = errors.Join(err, server.Close())
		conns.wait.Wait()
		return err
	case <-ctx.Done():
	}
	drain, stop := context.WithTimeout(context.WithoutCancel(ctx), pushDrain)
	defer stop()
	err := server.Shutdown(drain)
	if errors.Is(err, context.DeadlineExceeded) {
		err = server.Close()
	}
	<-failed
	conns.wait.Wait()
	return err
}

// introduce logs at the start which changes Kea does not push, unless the lease file supplies them at once.
func (s *Server) introduce() {
	s.readFamily()
	lacks := s.family.Get().Spell("Kea pushes neither changes by operators (lease6-add, lease6-update, lease6-del, lease6-wipe) nor leases that it removes by itself")
	switch {
	case s.config.Leases != "":
	case s.config.Control != nil:
		s.log.Info(lacks+"; such changes reach the cluster when Kea's leases are read next (at once with the lease file)", "within", s.config.Resync)
	default:
		s.log.Warn(lacks + ", and does not repeat lost pushes; the cluster keeps leases that ended in this way until they expire, unless the source has the lease file or Kea's command API")
	}
}

// errorWriter logs the errors of net/http with a rate limit, because any client can cause them.
type errorWriter struct {
	log   *slog.Logger
	limit *rate.Limiter
}

var _ io.Writer = (*errorWriter)(nil)

// Write logs one message of the HTTP server that takes Kea's pushes.
func (w *errorWriter) Write(text []byte) (int, error) {
	if w.limit.Allow() {
		w.log.Warn("a connection to the listener for pushes failed", "error", string(text[:min(len(text), 500)]))
	}
	return len(text), nil
}

// admitted reports whether a push has the right user and password. It compares them in constant time.
func (h *pushHandler) admitted(r *http.Request) bool {
	if h.server.config.PushUser == "" {
		return true
	}
	user, password, _ := r.BasicAuth()
	u, p := sha256.Sum256([]byte(user)), sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(u[:], h.user[:])&subtle.ConstantTimeCompare(p[:], h.password[:]) == 1
}
