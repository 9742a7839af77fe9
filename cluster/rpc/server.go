package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/connlimit"
)

// Limits of the server.
const (
	maxMessage    = 4 << 20          // octets of one message
	maxStreams    = 4096             // concurrent calls on one connection: a node forwards up to 2,048 feeders, and its reads must get through
	stopGrace     = 5 * time.Second  // time for running calls to end when the server stops
	callTime      = 2 * time.Minute  // time limit of a unary call
	handshakeTime = 10 * time.Second // time limit from accepting a connection to reading gRPC's preface, including TLS
	streamWindow  = 1 << 20          // octets that a peer may send on one stream before they are read
	connWindow    = 4 << 20          // octets that a peer may send on one connection before they are read
	headerList    = 16 << 10         // octets of the headers of a call
)

// Server serves gRPC. Make one with NewServer, register services with it, then Run it.
type Server struct {
	*grpc.Server
	health  *health.Server
	log     *slog.Logger
	metrics *Metrics
	limiter *connlimit.Limiter // the listener's connection limiter; nil if it has none
	ready   chan struct{}
	ending  context.Context // ends when Run does
	end     context.CancelFunc
}

// Guard authorises each gRPC call before its handler runs. *access.Guard implements it.
type Guard interface {
	// Unary is the interceptor for unary calls: it calls next, or refuses the call.
	Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error)
	// Stream is the interceptor for streams: it calls next, or refuses the stream. It may also refuse single messages.
	Stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error
}

// NewServer returns a gRPC server with the health and reflection services; Run starts it. The health service reports NOT_SERVING until
// SetServing(true) is called. If log is nil, nothing is logged. If metrics is nil, no metrics are exported.
// If c is nil, the server does not use TLS. If guard is nil, all calls are allowed.
func NewServer(log *slog.Logger, metrics *Metrics, c *mtls.Credentials, guard Guard) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if metrics == nil {
		metrics = NewMetrics(nil)
	}
	s := &Server{log: log, metrics: metrics, health: health.NewServer(), ready: make(chan struct{})}
	s.ending, s.end = context.WithCancel(context.Background())
	unary, stream := []grpc.UnaryServerInterceptor{s.unary}, []grpc.StreamServerInterceptor{s.stream}
	if guard != nil {
		unary, stream = append(unary, guard.Unary), append(stream, guard.Stream)
	}
	var options []grpc.ServerOption
	if c != nil {
		options = append(options, grpc.Creds(c.Transport()))
	}
	s.Server = grpc.NewServer(append(options,
		grpc.MaxRecvMsgSize(maxMessage), grpc.MaxConcurrentStreams(maxStreams), grpc.WaitForHandlers(true),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: serverPingInterval, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minClientPing, PermitWithoutStream: true}),
		grpc.InitialWindowSize(streamWindow), grpc.InitialConnWindowSize(connWindow), grpc.MaxHeaderListSize(headerList),
		grpc.ChainUnaryInterceptor(unary...), grpc.ChainStreamInterceptor(stream...), grpc.ConnectionTimeout(handshakeTime),
	)...)
	healthv1.RegisterHealthServer(s.Server, s.health)
	reflection.RegisterV1(s.Server)
	s.SetServing(false)
	return s
}

// Ready returns a channel that is closed once Run has started to serve.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// SetServing sets the status of the gRPC health service: SERVING if relays may query the node, otherwise NOT_SERVING.
func (s *Server) SetServing(serving bool) {
	state := healthv1.HealthCheckResponse_NOT_SERVING
	if serving {
		state = healthv1.HealthCheckResponse_SERVING
	}
	s.health.SetServingStatus("", state)
}

// Run serves gRPC on the listener until ctx ends, and closes the listener. Calls in progress then have five seconds to finish. Run returns
// nil if it stopped because ctx ended.
func (s *Server) Run(ctx context.Context, l net.Listener) error {
	defer s.end()
	s.limiter = connlimit.Of(l)
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	close(s.ready)
	select {
	case err := <-served:
		s.Stop()
		return fmt.Errorf("serve gRPC on %v: %w", l.Addr(), err)
	case <-ctx.Done():
	}
	s.health.Shutdown()
	s.end()
	stopped := make(chan struct{})
	go func() {
		s.GracefulStop()
		close(stopped)
	}()
	timer := time.NewTimer(stopGrace)
	defer timer.Stop()
	select {
	case <-stopped:
	case <-timer.C:
		s.Stop()
		<-stopped
	}
	if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		return fmt.Errorf("serve gRPC on %v: %w", l.Addr(), err)
	}
	return nil
}

// unary runs a gRPC call with one answer, which ends in time even if its caller set no deadline.
func (s *Server) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	defer s.metrics.begin()()
	defer s.busy(ctx)()
	out, err := next(ctx, req)
	return out, s.outcome(info.FullMethod, err)
}

func (s *Server) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	defer s.metrics.begin()()
	if info.FullMethod == healthv1.Health_Watch_FullMethodName {
		// A health watch never ends by itself, and a stopping server waits for every call.
		ctx, cancel := context.WithCancel(stream.Context())
		defer cancel()
		defer context.AfterFunc(s.ending, cancel)()
		stream = endingStream{stream, ctx}
	} else {
		defer s.busy(stream.Context())()
	}
	return s.outcome(info.FullMethod, next(srv, stream))
}

// busy reports a call to the limiter, which closes idle connections first, until done is called.
func (s *Server) busy(ctx context.Context) (done func()) {
	p, ok := peer.FromContext(ctx)
	if !ok || s.limiter == nil {
		return func() {}
	}
	return s.limiter.Busy(p.Addr.String(), p.LocalAddr.String())
}

// endingStream is a stream with another context.
type endingStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context returns the call's context, which also ends when the server stops.
func (s endingStream) Context() context.Context { return s.ctx }

// outcome converts the error of a gRPC call to a status, and counts the call. It logs internal errors, so handlers must not log them.
func (s *Server) outcome(method string, err error) error {
	err = ToStatus(err)
	code := status.Code(err)
	s.metrics.ended(method, code)
	if code == codes.Internal || code == codes.Unknown {
		s.log.Error("gRPC call failed", "method", method, "error", err)
	}
	return err
}
