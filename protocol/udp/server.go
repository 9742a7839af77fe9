package udp

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/internal/leasequery4"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// ErrRunning is returned if Server.Run is called a second time.
var ErrRunning = errors.New("udp server is already running")

// Server answers leasequery over UDP for either DHCPv6 or DHCPv4. Create one with New or NewIPv4.
type Server struct {
	rules     atomic.Pointer[rules]
	newFamily func(*answerer) family
	log       *slog.Logger
	metrics   *Metrics
	limiter   *limiter
	byGiaddr  *limiter // DHCPv4 only. Apart from limiter, so that nobody can use up the rate of another's own queries
	strangers *leasequery.Strangers
	drafts    *leasequery.Strangers // DHCPv4 only: logs requestors that use the format before RFC 4388
	giaddrs   *leasequery.Strangers // DHCPv4 only: logs giaddrs that are not their sender's
	ready     chan struct{}
	running   atomic.Bool
}

// New returns a UDP server for DHCPv6 (RFC 5007). The server answers the requestors that the policy lists, and the engine builds the
// answers. Call Run to start the server. The arguments log and metrics may be nil.
func New(config Config, engine *leasequery.Engine, policy *leasequery.Policy, log *slog.Logger, metrics *Metrics) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if metrics == nil {
		metrics = NewMetrics(nil)
	}
	s := &Server{log: log, metrics: metrics, limiter: newLimiter(time.Now()), strangers: leasequery.NewStrangers(log), ready: make(chan struct{})}
	s.rules.Store(&rules{config.withDefaults(), policy})
	s.newFamily = func(a *answerer) family { return &ipv6{answerer: a, batch: engine.NewBatch()} }
	return s
}

// NewIPv4 is like New, but for DHCPv4 (RFC 4388, RFC 6148). Run it with a socket from ListenIPv4. The same engine, policy and metrics can
// also be given to a DHCPv6 server. The DHCPv4 server ignores the Config fields MaxHops, Leader, Source and Raw.
func NewIPv4(config Config, engine *leasequery.Engine, policy *leasequery.Policy, log *slog.Logger, metrics *Metrics) *Server {
	config.RelayPort = cmp.Or(config.RelayPort, dhcpv4.ServerPort)
	s := New(config, engine, policy, log, metrics)
	s.metrics, s.byGiaddr = s.metrics.withIPv4(), newLimiter(time.Now())
	s.drafts = leasequery.NewWarning(s.log, "cannot answer a requestor: "+draftAdvice, "requestor")
	s.giaddrs = leasequery.NewWarning(s.log, "refused a query whose giaddr is this machine's, or not in its sender's relay or stanza; if the address is the same relay's, add it to that relay or stanza", "giaddr")
	s.newFamily = func(a *answerer) family {
		return &ipv4{answerer: a, engine: engine, batch: leasequery4.NewBatch(engine)}
	}
	return s
}

// rules holds the policy and the limits of the UDP server. A rules value is immutable: Reconfigure replaces it.
type rules struct {
	config Config
	policy *leasequery.Policy
}

// config returns the configuration of leasequery over UDP that applies now.
func (s *Server) config() *Config { return &s.rules.Load().config }

// Reconfigure replaces the server's policy and the settings MaxHops, Hold, Rate and Burst. The new values apply to all later datagrams. The
// other fields of Config keep the values given to New. Reconfigure is safe for concurrent use.
func (s *Server) Reconfigure(config Config, policy *leasequery.Policy) {
	config = config.withDefaults()
	for {
		was := s.rules.Load()
		now := &rules{was.config, policy}
		now.config.MaxHops, now.config.Hold, now.config.Rate, now.config.Burst = config.MaxHops, config.Hold, config.Rate, config.Burst
		if s.rules.CompareAndSwap(was, now) {
			s.strangers.Forget()
			return
		}
	}
}

// Ready returns a channel that is closed once Run reads queries from its sockets.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Run answers the queries that arrive at the sockets until ctx ends. Run then still answers the queries that it has already read, for at
// most Config.Hold. Finally it closes the sockets and Config.Raw, and returns nil. It returns an error if a socket cannot be read, or if
// other code closes a socket.
func (s *Server) Run(ctx context.Context, sockets ...*net.UDPConn) error {
	conns := make([]net.PacketConn, len(sockets))
	for i, socket := range sockets {
		conns[i] = socket
	}
	return s.Serve(ctx, conns...)
}

// Serve is Run for any connections whose addresses are *net.UDPAddr. Only a *net.UDPConn is read many datagrams at a time.
func (s *Server) Serve(ctx context.Context, sockets ...net.PacketConn) error {
	if s.running.Swap(true) {
		return ErrRunning
	}
	var workers []*worker
	var errs []error
	for _, conn := range sockets {
		w, err := newWorker(s, conn)
		if err != nil {
			errs = append(errs, err)
			break
		}
		workers = append(workers, w)
	}
	if len(errs) > 0 {
		return errors.Join(append(errs, s.closeAll(sockets))...)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	var serving sync.WaitGroup
	for _, w := range workers {
		serving.Go(func() {
			if err := w.read(ctx); err != nil {
				mu.Lock()
				errs = append(errs, err)
				mu.Unlock()
				cancel() // stop the other workers too, so that Run returns the error
			}
		})
		for _, a := range w.answerers {
			serving.Go(a.run)
		}
	}
	follow := s.followInterfaces(systemSockets(sockets))
	serving.Go(func() { follow(ctx) })
	serving.Go(func() { s.watchSharers(ctx, systemSockets(sockets)) })
	stop := context.AfterFunc(ctx, func() {
		for _, w := range workers {
			// An error means that the socket is closed: its reader ends anyway.
			_ = w.conn.SetReadDeadline(time.Unix(1, 0))
		}
	})
	close(s.ready)
	serving.Wait()
	stop()
	return errors.Join(append(errs, s.closeAll(sockets))...)
}

// closeAll closes the UDP sockets. If one was closed elsewhere, its reader reports that.
func (s *Server) closeAll(sockets []net.PacketConn) error {
	var errs []error
	if s.config().Raw != nil {
		errs = append(errs, s.config().Raw.Close())
	}
	for _, c := range sockets {
		if err := c.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// answering reports whether the UDP server can answer yet.
func (s *Server) answering() bool {
	if s.config().Answering == nil {
		return true
	}
	select {
	case <-s.config().Answering:
		return true
	default:
		return false
	}
}
