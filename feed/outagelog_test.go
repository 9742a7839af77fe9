package feed

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/mem"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// journal keeps what is logged, one line each.
type journal struct {
	mu    sync.Mutex
	text  bytes.Buffer
	wrote chan string // each line, if somebody reads them
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	select {
	case j.wrote <- string(p):
	default:
	}
	return j.text.Write(p)
}

// lines are those that hold a text.
func (j *journal) lines(holding string) (out []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for line := range strings.Lines(j.text.String()) {
		if strings.Contains(line, holding) {
			out = append(out, strings.TrimSuffix(line, "\n"))
		}
	}
	return out
}

func (j *journal) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(j, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}

// TestLongOutageIsLoggedSeldom: an hour without any node, tried every three seconds, is a line a minute.
func TestLongOutageIsLoggedSeldom(t *testing.T) {
	j, w, o := &journal{}, newWindow(1000), &outageLog{}
	errtest.Must(t, w.push(t.Context(), &batch{content: changes, body: mem.SliceBuffer(nil), tally: tally{leases: 7}}))
	start := time.Now()
	for i := range 1200 {
		o.logFailure(j.logger(), i >= 2, w, errors.New("refused"), start.Add(time.Duration(i)*3*time.Second))
	}
	o.end(j.logger(), "n1:1", w, start.Add(time.Hour))
	o.end(j.logger(), "n1:1", w, start.Add(time.Hour))
	for text, want := range map[string]int{
		`level=INFO msg="no session with this node`:              2,
		`level=WARN msg="no node of the cluster accepts`:         1,
		`level=WARN msg="still no node`:                          59,
		`for=59m6s waiting=7`:                                    1,
		`level=INFO msg="the cluster accepts the feed again" no`: 1,
		`after=1h0m0s waiting=7`:                                 1,
		``:                                                       63,
	} {
		if got := j.lines(text); len(got) != want {
			t.Errorf("%d lines with %q, want %d", len(got), text, want)
		}
	}
	o.logFailure(j.logger(), false, w, errors.New("refused"), start.Add(2*time.Hour))
	if got := j.lines("for=0s"); len(got) != 2 {
		t.Errorf("the next outage begins with %q", got)
	}
}

// TestSilentNodesAreLogged: while a node neither takes the feed nor refuses it, the log soon says, once, who is waited for and what to
// do; the reason follows when it is known.
func TestSilentNodesAreLogged(t *testing.T) {
	j, w, o := &journal{}, newWindow(1000), &outageLog{advice: "Start a node"}
	start := time.Now()
	o.begin(start)
	for i := range 11 {
		o.logWaiting(j.logger(), "n1:1", start.Add(time.Duration(i)*time.Second))
	}
	o.logFailure(j.logger(), true, w, errors.New("no leader"), start.Add(12*time.Second))
	o.logWaiting(j.logger(), "n1:1", start.Add(13*time.Second))
	o.logFailure(j.logger(), true, w, errors.New("no leader"), start.Add(24*time.Second))
	for text, want := range map[string]int{
		`level=WARN msg="waiting for a node of the cluster to accept the feed; keeping changes until one does. Start a node" node=n1:1 for=5s`: 1,
		`level=WARN msg="still no node of the cluster accepts the feed" error="no leader" for=12s`:                                             1,
		`level=WARN`: 2,
	} {
		if got := j.lines(text); len(got) != want {
			t.Errorf("%d lines with %q, want %d: %q", len(got), text, want, j.lines(""))
		}
	}
	o.end(j.logger(), "n1:1", w, start.Add(time.Minute))
	o.logWaiting(j.logger(), "n1:1", start.Add(time.Hour))
	if got := j.lines("waiting for"); len(got) != 1 {
		t.Errorf("after the outage: %q", got)
	}
}

// TestOutageIsLogged: of an outage of all nodes the log has its begin and its end.
func TestOutageIsLogged(t *testing.T) {
	j, c := &journal{wrote: make(chan string, 100)}, &cluster{}
	addresses, stops := make([]string, 3), make([]func(), 3)
	for i := range stops {
		addresses[i], stops[i] = serveAt(t, &node{cluster: c}, "127.0.0.1:0")
	}
	config := testConfig(addresses...)
	config.Logger = j.logger()
	source := newTold(10)
	a := newAgent(t, config, source)
	stop := start(t, a)
	ready(t, a)
	acknowledged(t, source)
	for _, stop := range stops {
		stop()
	}
	ready(t, a, "no session with the cluster")
	source.state <- one(70)
	await(t, "the outage is logged", j.wrote, func(line string) bool { return strings.Contains(line, "no node of the cluster") })
	serveAt(t, &node{cluster: c}, addresses[1])
	acknowledged(t, source)
	stop()
	for text, want := range map[string]int{"no node of the cluster": 1, "still": 0, "accepts the feed again": 1, "level=WARN": 1, "rpc error": 0} {
		if got := j.lines(text); len(got) != want {
			t.Errorf("%d lines with %q, want %d: %q", len(got), text, want, j.lines(""))
		}
	}
	if all, named := j.lines(""), j.lines("source=dev"); len(all) != len(named) {
		t.Errorf("%d of %d lines name the source once: %q", len(named), len(all), all)
	}
}
