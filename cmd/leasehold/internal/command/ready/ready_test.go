package ready

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cluster/health"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// saying is a node's health whose reasons a test sets.
type saying struct {
	mu      sync.Mutex
	why     []string
	changed chan struct{}
}

func (s *saying) set(why ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.why = why
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *saying) reasons() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.why
}

func (s *saying) wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// serveHealth serves s at the address, or at a free one, until stop.
func serveHealth(t *testing.T, s *saying, address string) (at string, stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", address)
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	server := health.New(s.reasons, s.wait, prometheus.NewRegistry(), nil)
	go func() { ended <- server.Run(ctx, l) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("health: %v", err)
		}
	})
	t.Cleanup(stop)
	return l.Addr().String(), stop
}

func TestReadyTellsOnce(t *testing.T) {
	s := &saying{changed: make(chan struct{}), why: []string{"restoring: x"}}
	at, stop := serveHealth(t, s, "127.0.0.1:0")
	if err := cli.CheckReady(t.Context(), at, time.Minute); err == nil || err.Error() != "not ready: restoring: x" {
		t.Errorf("a node that restores: %v", err)
	}
	s.set()
	if err := cli.CheckReady(t.Context(), at, time.Minute); err != nil {
		t.Errorf("a node that is ready: %v", err)
	}
	if out, said, err := inProcess(t, "ready", "--http", at, "--timeout", "1m"); out != "" || said != "" || err != nil {
		t.Errorf("a node that is ready: printed %q, said %q, %v", out, said, err)
	}
	stop()
	if err := cli.CheckReady(t.Context(), at, time.Minute); err == nil {
		t.Error("a node that does not run is ready")
	}
	file := filepath.Join(t.TempDir(), "node.yaml")
	errtest.Must(t, os.WriteFile(file, []byte("http: {listen: "+at+"}"), 0o600))
	t.Setenv(cli.NodeFileVariable, file)
	if _, _, err := inProcess(t, "ready"); err == nil || !strings.Contains(err.Error(), "the node is not running") || !strings.Contains(err.Error(), "leasehold server --config "+file) {
		t.Errorf("this machine's node, which does not run: %v", err)
	}
	if _, _, err := inProcess(t, "ready", "--http", at); err == nil || !strings.Contains(err.Error(), "no node answers at "+at) {
		t.Errorf("an address where no node is: %v", err)
	}
	hangs, err := net.Listen("tcp", "127.0.0.1:0") // accepts, as the kernel does for a process that hangs, and never answers
	errtest.Must(t, err)
	defer hangs.Close()
	if err := cli.CheckReady(t.Context(), hangs.Addr().String(), 50*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a node that hangs: %v", err)
	}
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	if err := cli.CheckReady(t.Context(), strings.TrimPrefix(other.URL, "http://"), time.Minute); err == nil || !strings.Contains(err.Error(), "404") {
		t.Errorf("something else answers: %v", err)
	}
}

// TestReadyTakesAddressesAsPeopleWriteThem: as URLs, and without a port.
func TestReadyTakesAddressesAsPeopleWriteThem(t *testing.T) {
	for given, want := range map[string]string{
		"127.0.0.1:5474": "127.0.0.1:5474", "http://127.0.0.1:5474": "127.0.0.1:5474", "http://[::1]:5474/": "[::1]:5474", "http://127.0.0.1:5473/readyz": "127.0.0.1:5473", ":5473": ":5473",
		"192.0.2.1": "192.0.2.1:5473", "http://node1/": "node1:5473", "2001:db8::1": "[2001:db8::1]:5473", "[2001:db8::1]": "[2001:db8::1]:5473", "": "",
	} {
		if got := httpAddress(given); got != want {
			t.Errorf("--http %q asks %q, want %q", given, got, want)
		}
	}
	at, _ := serveHealth(t, &saying{changed: make(chan struct{})}, "127.0.0.1:0")
	if _, _, err := inProcess(t, "ready", "--http", "http://"+at+"/", "--timeout", "1m"); err != nil {
		t.Error(err)
	}
}

// TestReadyFollows: the track file and the commands follow what the node says, its end and its return, and the agent's own end.
func TestReadyFollows(t *testing.T) {
	s := &saying{changed: make(chan struct{})}
	dir := t.TempDir()
	held, err := localcluster.New(localcluster.Config{Dir: filepath.Join(dir, "held"), Nodes: 1}) // its ports stay free for who comes back
	errtest.Must(t, err)
	t.Cleanup(func() { errtest.Must(t, held.Close()) })
	at, stop := serveHealth(t, s, held.Nodes[0].HTTP)
	track, hooks := filepath.Join(dir, "track"), filepath.Join(dir, "hooks")
	ctx, cancel := context.WithCancel(t.Context())
	a := newAnnouncer(announceTarget{file: track, up: "echo up >>" + hooks, down: "echo down >>" + hooks}, 0, slog.New(slog.DiscardHandler))
	var both sync.WaitGroup
	both.Go(func() { a.run(ctx) })
	both.Go(func() {
		(&follower{url: "http://" + at + "/readyz/watch", silence: 5 * time.Second, report: a.setReadiness}).run(ctx)
	})
	defer both.Wait()
	defer cancel()
	want := func(is, hook string) {
		t.Helper()
		clitest.Until(t, clitest.Deadline(t, time.Minute), "the track file says "+is, func() bool {
			b, _ := os.ReadFile(track)
			h, _ := os.ReadFile(hooks)
			return strings.TrimSpace(string(b)) == is && strings.HasSuffix(string(h), hook+"\n")
		})
	}
	want("0", "up")
	s.set("stale: x")
	want("1", "down")
	s.set("stale: x", "draining: y")
	want("3", "down")
	s.set()
	want("0", "up")
	s.set("diverged: z")
	want("3", "down")
	s.set()
	want("0", "up")
	stop() // as if it were killed: the connection ends
	want("3", "down")
	serveHealth(t, s, at)
	want("0", "up")
	cancel() // the agent ends beside a node that is ready
	both.Wait()
	want("3", "down")
}

func TestFollowerNoticesSilence(t *testing.T) {
	released := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Write([]byte("ready\n"))
		w.(http.Flusher).Flush()
		select { // says nothing more, and keeps the connection
		case <-r.Context().Done():
		case <-released:
		}
	}))
	defer server.Close()
	defer close(released)
	type word struct {
		is  readiness
		why string
	}
	told := make(chan word, 1000)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f := &follower{url: server.URL, silence: 250 * time.Millisecond, report: func(is readiness, why string) { told <- word{is, why} }}
	done := make(chan struct{})
	go func() { defer close(done); f.run(ctx) }()
	first := <-told
	for first == (word{isGone, errSilent.Error()}) { // a busy machine may be silent that long before it says anything
		first = <-told
	}
	if first.is != isReady {
		t.Errorf("first told %v", first)
	}
	if then := <-told; then != (word{isGone, errSilent.Error()}) {
		t.Errorf("then told %v, want %d for %q", then, isGone, errSilent)
	}
	cancel()
	<-done
}

func TestReadyRefusesFlags(t *testing.T) {
	for _, args := range [][]string{
		{"--follow"}, {"--follow", "--up", "true"}, {"--follow", "--track-file", "/dev/null", "--silence", "100ms"},
		{"--follow", "--track-file", "/dev/null", "--repeat", "-1s"},
	} {
		root := clitest.Root(Command())
		root.SetArgs(append([]string{"ready"}, args...))
		if err := root.ExecuteContext(t.Context()); err == nil {
			t.Errorf("%q was taken", args)
		}
	}
}
