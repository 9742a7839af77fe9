package bulk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/protocol/active"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Delays of the accept loop and of shutdown.
const (
	minAcceptPause = 5 * time.Millisecond // first pause after an accept error; it doubles up to maxAcceptPause
	maxAcceptPause = time.Second
	closeGrace     = 5 * time.Second // time for sending QueryTerminated after the drain timeout
)

// ErrRunning is returned if Server.Run is called a second time.
var ErrRunning = errors.New("bulk server is already running")

// Server answers bulk leasequery over TCP for either DHCPv6 or DHCPv4. Create one with New or NewIPv4.
type Server struct {
	rules    atomic.Pointer[rules] // the current policy and limits
	family   family
	ipv4     bool
	accepted func(dst []byte, m dhcpv6.Message) []byte // answers STARTTLS
	// subscribe begins a subscription, and hub wakes it; both are nil when subscriptions are not offered.
	subscribe func(context.Context, leasequery.Request) (subscription, error)
	hub       *active.Hub
	log       *slog.Logger
	metrics   *Metrics
	strangers *leasequery.Strangers

	ready     chan struct{}
	retiring  atomic.Bool   // connections are closed as soon as they are idle
	draining  chan struct{} // closed when the server begins to stop
	admission *admission
	buffers   sync.Pool    // of *[]byte: send buffers
	updates   sync.Pool    // of *[]byte: send buffers of subscriptions, which are smaller
	loans     loans        // larger send buffers, lent to a few fast connections
	unused    atomic.Int64 // octets of send buffers dropped since memory was last returned to the system
	serving   sync.WaitGroup
	ctx       context.Context // cancelled when all queries must stop
	kill      context.CancelFunc

	mu       sync.Mutex
	listener net.Listener
	running  bool
	drained  bool
}

// New returns a TCP server for DHCPv6 (RFC 5460). The server answers the requestors that the policy lists, and the engine builds the
// answers. Call Run to start the server. The arguments log and metrics may be nil.
func New(config Config, engine *leasequery.Engine, policy *leasequery.Policy, log *slog.Logger, metrics *Metrics) *Server {
	s := newServer(config, policy, log, metrics)
	s.family = &ipv6{refusal: engine.Refuse, answer: func(ctx context.Context, r leasequery.Request) (answer, error) {
		a, err := engine.Begin(ctx, r)
		if err != nil {
			return nil, err
		}
		return a, nil
	}}
	s.accepted = engine.AcceptStartTLS
	if s.config().Active.Enabled {
		s.offer(func(ctx context.Context, r leasequery.Request) (subscription, error) {
			sub, err := engine.Subscribe(ctx, r)
			if err != nil {
				return nil, err
			}
			return sub, nil
		}, engine.Changed)
		s.hub.Dispatch(engine.Dispatch)
	}
	return s
}

// NewIPv4 is like New, but for DHCPv4 (RFC 6926). The same engine, policy and metrics can also be given to a DHCPv6 server. The DHCPv4
// server ignores config.TLS and config.Active.
func NewIPv4(config Config, engine *leasequery.Engine, policy *leasequery.Policy, log *slog.Logger, metrics *Metrics) *Server {
	config.TLS, config.Active = TLS{}, active.Config{}
	s := newServer(config, policy, log, metrics)
	s.family, s.ipv4 = &ipv4{engine: engine, metrics: s.metrics}, true
	return s
}

func newServer(config Config, policy *leasequery.Policy, log *slog.Logger, metrics *Metrics) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if metrics == nil {
		metrics = NewMetrics(nil)
	}
	config = config.withDefaults()
	s := &Server{
		log: log, metrics: metrics, strangers: leasequery.NewStrangers(log),
		ready:    make(chan struct{}),
		draining: make(chan struct{}),
		admission: &admission{
			conns:      make(map[*conn]struct{}),
			leaving:    make(map[*conn]struct{}),
			requestors: make(map[requestorKey]*requestor),
			turned:     make(map[net.Conn]struct{}),
			queue:      queue{of: make(map[requestorKey]int), wake: make(chan struct{}, 1)},
		},
	}
	s.rules.Store(&rules{config, policy})
	s.ctx, s.kill = context.WithCancel(context.Background())
	return s
}

// Ready returns a channel that is closed once Run accepts connections.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Run accepts connections from listener until ctx ends or Drain is called, and then closes the listener. Running answers may continue for
// DrainTimeout; any that remain end with QueryTerminated. Run returns nil when every connection is closed. It returns an error if other
// code closes the listener. After any other error from Accept, Run counts the error and tries again.
func (s *Server) Run(ctx context.Context, listener net.Listener) error {
	if err := s.start(listener); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, s.beginDrain)
	defer stop()
	watching, endWatch := context.WithCancel(context.WithoutCancel(ctx))
	var watch sync.WaitGroup
	watch.Go(func() { s.watchPeers(watching) })
	watch.Go(func() { s.serveQueue(watching) })
	if s.hub != nil {
		watch.Go(func() { s.hub.Run(watching) })
	}
	defer watch.Wait()
	defer endWatch()
	err := s.accept(listener)
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.config().DrainTimeout)
	defer cancel()
	s.Drain(grace)
	return err
}

func (s *Server) start(listener net.Listener) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running {
		return ErrRunning
	}
	s.running = true
	s.listener = listener
	if s.drained {
		return closeListener(listener)
	}
	close(s.ready)
	return nil
}

// accept admits TCP connections until the server drains. After a temporary error, such as a lack of file descriptors, it pauses and
// retries.
func (s *Server) accept(listener net.Listener) error {
	pause := time.Duration(0)
	for {
		socket, err := listener.Accept()
		switch {
		case err == nil:
			pause = 0
			s.admit(socket)
			continue
		case s.isDraining():
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept bulk leasequery connections at %v: %w", listener.Addr(), err)
		}
		s.metrics.acceptErrors.Inc()
		if pause == 0 {
			s.log.Warn("cannot accept bulk leasequery connections; trying again until it succeeds", "error", err)
		}
		pause = min(max(2*pause, minAcceptPause), maxAcceptPause)
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-s.draining:
			timer.Stop()
		}
	}
}

// admit serves an accepted TCP connection, at once or after a wait, or closes it if its requestor is unknown or a limit is reached (RFC
// 5460 7.1).
func (s *Server) admit(socket net.Conn) {
	peer := addressOf(socket.RemoteAddr())
	c, w, why := s.admissible(socket, peer)
	if c == nil {
		s.countRefused(peer, why)
		if why == refusedStranger {
			s.turnAway(socket, peer)
			return
		}
		s.recordTurnedAway(peer.Addr(), nil, why)
		// The socket was never used, so an error from Close does not matter.
		_ = socket.Close()
		return
	}
	go func() {
		defer s.serving.Done()
		if w != nil {
			w.listen()
			if why := w.wait(); why != "" {
				s.countRefused(peer, why)
				s.recordTurnedAway(peer.Addr(), nil, why)
				c.cancel()
				c.close()
				return
			}
		}
		s.metrics.accepted.Inc()
		defer s.admission.remove(c)
		c.serve()
	}()
}

func (s *Server) countRefused(peer netip.AddrPort, why string) {
	s.metrics.refused.WithLabelValues(why).Inc()
	s.log.Debug("bulk leasequery connection refused", "requestor", peer.String(), "reason", why)
}

func (s *Server) admissible(socket net.Conn, peer netip.AddrPort) (*conn, *waiter, string) {
	if !s.answering() { // checked first, because a starting node may not have its policy yet
		return nil, nil, refusedStarting
	}
	r := s.rules.Load()
	if _, ok := r.policy.Lookup(peer.Addr()); !ok && r.config.TLS.MaxStrangers == 0 {
		return nil, nil, refusedStranger
	}
	if err := tune(socket, unsentOctets); err != nil {
		s.log.Debug("cannot set the options of a new connection; closing it", "requestor", peer.String(), "error", err)
		return nil, nil, refusedSocket
	}
	return s.admission.admit(s, socket, peer)
}

// answering reports whether the TCP server can answer yet.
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

// addressOf returns the address of one end of a TCP connection, without a zone, as policies have it; the zero AddrPort when the socket
// has none.
func addressOf(end net.Addr) netip.AddrPort {
	tcp, ok := end.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	ap := tcp.AddrPort()
	return netip.AddrPortFrom(ap.Addr().Unmap().WithZone(""), ap.Port())
}

// lastMessage is the extra space in a send buffer for the message that fills it. Only a client with hundreds of bindings needs more; then
// the buffer grows.
const lastMessage = 8 << 10

// buffer returns an empty send buffer for TCP from the pool, with room for size octets and one more message.
func buffer(pool *sync.Pool, size int) *[]byte {
	if b, ok := pool.Get().(*[]byte); ok {
		return b
	}
	b := make([]byte, 0, size+lastMessage)
	return &b
}
