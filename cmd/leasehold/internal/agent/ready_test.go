package agent_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// logLines hands on what is logged, a line at a time.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	l <- string(bytes.Clone(p))
	return len(p), nil
}

// speechless is a source that has nothing to say.
type speechless struct{}

func (speechless) Run(ctx context.Context, _ feed.Sink) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

// TestFeederTellsItsReadiness: what is told changes with the agents, and follows the last of several quick changes.
func TestFeederTellsItsReadiness(t *testing.T) {
	slowtest.Skip(t)
	lines := make(logLines, 100)
	log := slog.New(slog.NewTextHandler(lines, nil))
	f := &agent.FeederProcess{Log: log, Supervisor: daemon.SystemdNotifier{Log: log}, Running: agent.NewRunning(1), Sources: []agent.FeederSource{{Name: "kea"}}}
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	all.Go(func() { f.WatchReadiness(ctx) })
	wait := func(want string) {
		t.Helper()
		for end := time.After(time.Minute); ; {
			select {
			case line := <-lines:
				if strings.Contains(line, want) {
					return
				}
			case <-end:
				t.Fatalf("%q is not told", want)
			}
		}
	}
	agent, err := feed.New(agent.FeedConfig("kea", []string{"127.0.0.1:1"}, 0, nil, nil), speechless{})
	errtest.Must(t, err)
	runs, end := context.WithCancel(ctx)
	all.Go(func() { _ = f.Running.Run(runs, 0, agent) }) // the end of its context
	wait("no session with the cluster")
	end()
	wait("kea: the agent does not run")
}

// TestStatusLineHasTheNewestReason: the cluster stays out of reach, but for other reasons.
func TestStatusLineHasTheNewestReason(t *testing.T) {
	slowtest.Skip(t)
	socket := filepath.Join(t.TempDir(), "s")
	systemd, err := net.ListenPacket("unixgram", socket)
	errtest.Must(t, err)
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	log := slog.New(slog.DiscardHandler)
	f := &agent.FeederProcess{Log: log, Supervisor: daemon.SystemdNotifier{Log: log}, Running: agent.NewRunning(1), Sources: []agent.FeederSource{{Name: "kea"}}}
	var failure atomic.Value
	failure.Store("the first reason")
	c := agent.FeedConfig("kea", []string{"127.0.0.1:1"}, 0, nil, nil)
	c.DialOptions = append(c.DialOptions, grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, errors.New(failure.Load().(string)) }))
	a, err := feed.New(c, speechless{})
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	all.Go(func() { f.WatchReadiness(ctx) })
	all.Go(func() { _ = f.Running.Run(ctx, 0, a) }) // the end of its context
	errtest.Must(t, systemd.SetReadDeadline(time.Now().Add(time.Minute)))
	for _, want := range []string{"the first reason", "the second reason", "the third reason"} {
		failure.Store(want)
		for line, n := make([]byte, 4096), 0; !strings.Contains(string(line[:n]), want); {
			if n, _, err = systemd.ReadFrom(line); err != nil {
				t.Fatalf("%q is not shown: %v", want, err)
			}
		}
	}
}
