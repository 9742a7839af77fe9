package push

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"log"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
)

// Timeouts and limits of the listener. Kea's own timeout is 10 s.
const (
	HeaderTimeout  = 10 * time.Second // for reading a request's header
	ReadTimeout    = 30 * time.Second // for reading a request
	writeTimeout   = 60 * time.Second // for handling a request and writing its answer
	idleTimeout    = time.Hour        // Kea keeps its connections, and may lose an update when one is closed
	drainTimeout   = 2 * time.Second  // how long running requests may take to finish at shutdown
	MaxConnections = 256              // the maximum number of open connections
)

// The problems of a Receiver.
var (
	otherFamily = problem.Problem{About: "pushes of Kea's other server", Code: problem.Fault}
	twoSenders  = problem.Problem{About: "pushes of Kea's HA partner", Code: problem.Notice}
)

// Config says how a Receiver listens. See kea.ServerConfig for the first fields.
type Config struct {
	Listener       net.Listener // nil: there are no pushes
	User, Password string
	TLS            *tls.Config
	AnswerEarly    bool
	ResyncInterval time.Duration // only for the log

	Roles  input.Roles
	Kea    *keastate.State
	Report *input.Reporter
}

// Receiver answers Kea's requests, and queues their leases. Unlike the other inputs it outlives a run, so that Kea can push between two runs.
type Receiver struct {
	*Queue
	LongRequests chan struct{} // a semaphore: see readBody

	config         Config
	kea            *keastate.State
	report         *input.Reporter
	started        time.Time
	stopping       <-chan struct{} // closed when Serve is about to return
	user, password [sha256.Size]byte
	senders        senders
	wrongServers   wrongServers
}

var _ input.Pusher = (*Receiver)(nil)

// NewReceiver returns a Receiver. It starts nothing.
func NewReceiver(c Config) *Receiver {
	return &Receiver{Queue: &Queue{config: c, ready: input.NewSignal()}, LongRequests: make(chan struct{}, MaxLongRequests),
		wrongServers: wrongServers{open: map[uint64]string{}},
		config:       c, kea: c.Kea, report: c.Report, user: sha256.Sum256([]byte(c.User)), password: sha256.Sum256([]byte(c.Password))}
}

// HasTwoSenders implements input.Pusher.
func (h *Receiver) HasTwoSenders() bool { return h.senders.notice() != "" }

// Problems implements input.Pusher.
func (h *Receiver) Problems() problem.List {
	wrong := otherFamily.With(h.wrongServers.trouble(h.kea.Family.Get()))
	if h.report.Pushed.Load() > 0 {
		wrong.Code = problem.Notice // the right server pushes too
	}
	return problem.List{}.Add(wrong, twoSenders.With(h.senders.notice()))
}

// Serve receives pushes. It returns nil when ctx ends, or immediately without a listener. It returns an error if the listener fails.
func (h *Receiver) Serve(ctx context.Context) error {
	listener := h.config.Listener
	if listener == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	h.logLimits()
	h.started, h.stopping = h.kea.Now(), ctx.Done()
	conns := &connections{receiver: h, open: map[net.Conn]*peer{}}
	server := &http.Server{
		Handler: h, ReadHeaderTimeout: HeaderTimeout, ReadTimeout: ReadTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: 16 << 10,
		ErrorLog:                     log.New(&errorWriter{h.kea.Log, rate.NewLimiter(rate.Every(time.Second), 20)}, "", 0),
		ConnContext:                  conns.admit,
		ConnState:                    conns.noteState,
		TLSNextProto:                 map[string]func(*http.Server, *tls.Conn, http.Handler){}, // only HTTP/1.1, which Kea uses
		DisableGeneralOptionsHandler: true,
	}
	if h.config.TLS != nil {
		listener = tls.NewListener(listener, h.config.TLS)
	}
	defer conns.closed.Wait()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		cancel()
		return errors.Join(err, server.Close())
	case <-ctx.Done():
	}
	drain, stop := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer stop()
	err := server.Shutdown(drain)
	if errors.Is(err, context.DeadlineExceeded) {
		err = server.Close()
	}
	<-failed
	return err
}

// logLimits logs which changes Kea does not push. It logs nothing if the source has a Journal, which supplies these changes at once.
func (h *Receiver) logLimits() {
	h.kea.ReadFamily()
	lacks := h.kea.Family.Get().Spell("Kea pushes neither changes by operators (lease6-add, lease6-update, lease6-del, lease6-wipe) nor leases that it removes by itself")
	switch {
	case h.config.Roles.Journal:
	case h.config.Roles.Lister:
		h.kea.Log.Info(lacks+"; such changes reach the cluster when Kea's leases are read next (at once with the lease file)", "within", h.config.ResyncInterval)
	default:
		h.kea.Log.Warn(lacks + ", and does not repeat lost pushes; the cluster keeps leases that ended in this way until they expire, unless the source has the lease file or Kea's command API")
	}
}

// errorWriter logs the errors of net/http with a rate limit, because any client can cause them.
type errorWriter struct {
	log   *slog.Logger
	limit *rate.Limiter
}

func (w *errorWriter) Write(text []byte) (int, error) {
	if w.limit.Allow() {
		w.log.Warn("a connection to the listener for pushes failed", "error", string(text[:min(len(text), 500)]))
	}
	return len(text), nil
}
