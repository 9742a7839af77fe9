package router

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/internal/connlimit"
)

// serve runs the service until ctx ends, with its metrics and its messages to systemd.
func serve(ctx context.Context, s *service) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.cfg.HTTP.Listen != "" {
		running.Go(func() { s.serveMetrics(ctx) })
	}
	running.Go(func() { s.notifySystemd(ctx) })
	running.Go(func() { s.readReplies(ctx) })
	return s.Run(ctx)
}

// serveMetrics serves /metrics until ctx ends. It keeps trying to listen, because the address may appear long after the start, and routes
// must not wait for it.
func (s *service) serveMetrics(ctx context.Context) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s.metrics.register(registry)
	limiter := connlimit.New("http", daemon.HTTPLimit(daemon.OpenFiles()), s.log, connlimit.NewMetrics(registry))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, WriteTimeout: time.Minute}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	for logged := false; ; logged = true {
		l, err := net.Listen("tcp", s.cfg.HTTP.Listen)
		if err == nil {
			err = server.Serve(limiter.Listener(l))
		}
		if !logged && ctx.Err() == nil {
			s.log.Warn("cannot serve metrics; retrying", "error", fmt.Errorf("http.listen: %w", err))
		}
		if !pause(ctx, time.Second) {
			return
		}
	}
}

// notifySystemd reports to systemd that the first routes are installed. After that, it sends the watchdog's keep-alive messages.
func (s *service) notifySystemd(ctx context.Context) {
	systemd := daemon.SystemdNotifier{Log: s.log}
	select {
	case <-s.Ready():
	case <-ctx.Done():
		return
	}
	systemd.Started()
	for every := systemd.Watchdog(); every > 0 && pause(ctx, every); {
		select {
		case s.alive <- struct{}{}:
			systemd.Alive()
		case <-ctx.Done():
		}
	}
}

// RunOn keeps the routes of the kernel k until ctx ends, as `leasehold routes` does. dial opens the connections to the servers, and proc has the
// files of /proc.
func RunOn(ctx context.Context, cfg config.Routes, k Kernel, proc fs.FS, dial func(context.Context, string) (net.Conn, error), log *slog.Logger) error {
	s, err := newService(cfg, k, log, newOutput(log))
	if err != nil {
		return err
	}
	s.proc, s.client.Dial = proc, dial
	return s.Run(ctx)
}
