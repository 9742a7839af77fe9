package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/connlimit"
	"github.com/leasehold/leasehold/internal/notready"
)

// Limits of the HTTP server.
const (
	readTimeout  = 5 * time.Second  // for a whole request
	writeTimeout = 30 * time.Second // for a whole answer
	maxScrapes   = 8                // requests for metrics answered at once
	idleTimeout  = time.Minute
	maxHeader    = 16 << 10 // octets
	stopGrace    = 2 * time.Second
)

// Server serves a node's health and metrics.
type Server struct {
	http     *http.Server
	mux      *http.ServeMux
	reasons  func() []string
	changed  func() <-chan struct{}
	tls      *mtls.Credentials // nil: clear text
	header   http.Header       // see Describe
	ready    chan struct{}
	ending   chan struct{} // closed when Run ends
	watchers chan struct{} // semaphore for readers of /readyz/watch on other machines
	own      chan struct{} // a separate semaphore for local readers, so that remote readers cannot lock them out
}

// New returns a health server; Run starts it. The server calls the callback "reasons" for each request. That callback returns why relays should
// not query the node, or an empty list if the node is ready. The callback "changed" returns a channel that is closed when this list may have
// changed. If that callback is nil, /readyz/watch checks the list only once per Heartbeat.
func New(reasons func() []string, changed func() <-chan struct{}, metrics prometheus.Gatherer, log *slog.Logger) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if changed == nil {
		changed = func() <-chan struct{} { return nil }
	}
	mux := http.NewServeMux()
	s := &Server{reasons: reasons, changed: changed, mux: mux, ready: make(chan struct{}), ending: make(chan struct{}),
		watchers: make(chan struct{}, maxWatchers), own: make(chan struct{}, maxWatchers)}
	mux.HandleFunc("GET /livez", s.livez)
	mux.HandleFunc("GET /readyz", s.readyz)
	mux.HandleFunc("GET /readyz/watch", s.watch)
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelError), MaxRequestsInFlight: maxScrapes,
	}))
	s.http = &http.Server{
		Handler: mux, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	return s
}

// ServeProfiles enables the profiles of net/http/pprof under /debug/pprof/. It must be called before Run.
func (s *Server) ServeProfiles() {
	s.mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	s.mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	s.mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
}

// ServeVoter enables /readyz/voter, which is /readyz for a disruption budget: it also fails while awaitsVote returns true. It must be called
// before Run.
func (s *Server) ServeVoter(awaitsVote func() bool) {
	s.mux.HandleFunc("GET /readyz/voter", func(w http.ResponseWriter, _ *http.Request) {
		why := s.reasons()
		if len(why) == 0 && awaitsVote() {
			why = []string{notready.NoVote.Reason("the node answers relays, but has no vote yet")}
		}
		s.answerReadiness(w, why)
	})
}

// Describe adds these headers to the answers of /readyz and /readyz/watch. It must be called before Run.
func (s *Server) Describe(h http.Header) { s.header = h }

// Secure enables TLS with the credentials c, so that clients are identified by their certificates. The argument guard is a middleware that
// authorises each request; Secure wraps all handlers in it. Call Secure after ServeProfiles and before Run.
func (s *Server) Secure(c *mtls.Credentials, guard func(http.Handler) http.Handler) {
	s.tls = c
	s.http.Handler, s.http.ConnContext = guard(s.mux), mtls.ConnContext
}

// Ready returns a channel that is closed once Run has started to serve.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Run serves HTTP on the listener until ctx ends, and closes the listener. It returns nil if it stopped because ctx ended.
func (s *Server) Run(ctx context.Context, l net.Listener) error {
	s.http.Handler = markBusy(connlimit.Of(l), s.http.Handler)
	if s.tls != nil {
		l = s.tls.Listener(l, mtls.HTTP)
	}
	served := make(chan error, 1)
	go func() { served <- s.http.Serve(l) }()
	close(s.ready)
	select {
	case err := <-served:
		return fmt.Errorf("serve HTTP on %v: %w", l.Addr(), errors.Join(err, s.http.Close()))
	case <-ctx.Done():
	}
	close(s.ending)
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopGrace)
	defer cancel()
	if err := s.http.Shutdown(grace); err != nil {
		err = errors.Join(err, s.http.Close())
		if !errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("stop HTTP on %v: %w", l.Addr(), err)
		}
	}
	<-served
	return nil
}

// markBusy reports each request to the limiter, which closes idle connections first.
func markBusy(limiter *connlimit.Limiter, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
			defer limiter.Busy(r.RemoteAddr, local.String())()
		}
		next.ServeHTTP(w, r)
	})
}

// livez answers over HTTP that the process runs.
func (s *Server) livez(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, "alive\n") }

// readyz answers whether relays may query this node, and if not, why.
func (s *Server) readyz(w http.ResponseWriter, _ *http.Request) { s.answerReadiness(w, s.reasons()) }

func (s *Server) answerReadiness(w http.ResponseWriter, why []string) {
	maps.Copy(w.Header(), s.header)
	code := http.StatusOK
	if len(why) > 0 {
		code = http.StatusServiceUnavailable
	}
	answer(w, code, line(why))
}

func answer(w http.ResponseWriter, code int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	w.Write([]byte(text)) // a write error only means that the client has gone
}
