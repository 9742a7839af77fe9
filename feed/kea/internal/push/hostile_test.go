package push_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/push"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

func wholeRequest(body string) string {
	return fmt.Sprintf("POST / HTTP/1.1\r\nHost: 192.0.2.2\r\nContent-Length: %d\r\nContent-Type: application/json\r\n\r\n%s", len(body), body)
}

// isClosed tells whether the listener closes a connection.
func isClosed(c net.Conn) bool {
	_, err := c.Read(make([]byte, 1))
	return errors.Is(err, io.EOF) || strings.Contains(fmt.Sprint(err), "reset")
}

// TestConnectionsAreBounded: of too many, the oldest that has sent no command is closed. Kea's stay, and new ones of Kea's come in.
func TestConnectionsAreBounded(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	kea := r.Dial()
	answers := bufio.NewReader(kea)
	say := func(i int) {
		t.Helper()
		if _, err := io.WriteString(kea, wholeRequest(keatest.Bulk([]map[string]any{keatest.SomeLease(i, nil)}, nil))); err != nil {
			t.Fatal(err)
		}
		response, err := http.ReadResponse(answers, nil)
		errtest.Must(t, err)
		response.Body.Close()
	}
	say(0)
	var idle []net.Conn
	for range push.MaxConnections + 9 {
		idle = append(idle, r.Dial())
	}
	for i := range 10 {
		if !isClosed(idle[i]) {
			t.Errorf("connection %d is open", i)
		}
	}
	say(1)
	if reply := r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(2, nil)}, nil)); reply.Result != 0 {
		t.Error(reply)
	}
	if !isClosed(idle[10]) {
		t.Error("nobody made room for the new one")
	}
	if got := r.Server.Totals(); got.Turned != 11 {
		t.Errorf("%+v", got)
	}
}

// TestWhoeverIsRefusedIsClosed: nobody keeps connections open by asking for what is refused.
func TestWhoeverIsRefusedIsClosed(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{PushUser: "kea", PushPassword: "secret"}, keatest.RecordedNow))
	for _, request := range []string{wholeRequest(keatest.Bulk(nil, nil)), "GET / HTTP/1.1\r\nHost: x\r\n\r\n"} {
		c := r.Dial()
		if _, err := io.WriteString(c, request); err != nil {
			t.Fatal(err)
		}
		answer, err := io.ReadAll(c)
		if err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 401 ") {
			t.Errorf("%q, %v", answer, err)
		}
	}
}

// TestPipelinedRequests are answered and applied in their order.
func TestPipelinedRequests(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	c := r.Dial()
	const n = 20
	var all strings.Builder
	for i := range n {
		all.WriteString(wholeRequest(keatest.Bulk([]map[string]any{keatest.SomeLease(0, map[string]any{"iaid": i})}, nil)))
	}
	if _, err := io.WriteString(c, all.String()); err != nil {
		t.Fatal(err)
	}
	answers := bufio.NewReader(c)
	for i := range n {
		response, err := http.ReadResponse(answers, nil)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("answer %d: %v, %v", i, response, err)
		}
		_, _ = io.Copy(io.Discard, response.Body)
	}
	for _, l := range r.Sink.Seen().Leases {
		if l.GetIaid() != n-1 {
			t.Errorf("%v", l)
		}
	}
}

// TestRubbishIsNotSentBack: a request that is all small bad leases is counted, and answered in few words.
func TestRubbishIsNotSentBack(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	const n = 50_000
	text := `{"command":"lease6-bulk-apply","arguments":{"leases":[` + strings.Repeat("7,", n)
	text += strings.SplitAfter(keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil)}, nil), `"leases":[`)[1]
	reply := r.Post(text)
	if reply.Result != 0 || len(reply.Failed) != push.MaxFailed || len(reply.Raw) > 200*push.MaxFailed || !strings.Contains(reply.Text, "50000 cannot be used") {
		t.Errorf("result %d, %d failed, %d octets: %.300s", reply.Result, len(reply.Failed), len(reply.Raw), reply.Raw)
	}
	if got := r.Server.Totals(); got.Refused != n || len(r.Sink.Seen().Leases) != 1 {
		t.Errorf("%+v, %d leases", got, len(r.Sink.Seen().Leases))
	}
}

// TestLongRequestsWaitForEachOther, and short ones do not wait for them.
func TestLongRequestsWaitForEachOther(t *testing.T) {
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	long := wholeRequest(keatest.Bulk([]map[string]any{keatest.SomeLease(0, map[string]any{"comment": strings.Repeat("x", 2*push.LongBody)})}, nil))
	var begun []net.Conn
	for range push.MaxLongRequests {
		c := r.Dial()
		if _, err := io.WriteString(c, long[:len(long)-1]); err != nil {
			t.Fatal(err)
		}
		begun = append(begun, c)
	}
	waittest.Until(t, "all places are taken", func() bool { return len(keatest.Receiver(r.Server).LongRequests) == push.MaxLongRequests })
	waits := r.Dial()
	if _, err := io.WriteString(waits, long); err != nil {
		t.Fatal(err)
	}
	if reply := r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(1, nil)}, nil)); reply.Result != 0 {
		t.Error(reply)
	}
	for _, c := range append(begun, waits) {
		if c != waits {
			if _, err := io.WriteString(c, long[len(long)-1:]); err != nil {
				t.Fatal(err)
			}
		}
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%v, %v", response, err)
		}
	}
	waittest.Until(t, "all places are free", func() bool { return len(keatest.Receiver(r.Server).LongRequests) == 0 })
}

// pipes is a listener within a bubble.
type pipes struct {
	net.Listener
	conns chan net.Conn
	done  chan struct{}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error {
	select {
	case <-p.done:
	default:
		close(p.done)
	}
	return nil
}

func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

// TestSlowPeersAreEnded: whoever sends its request octet by octet has its time, and no more; what it may have lost is made good.
func TestSlowPeersAreEnded(t *testing.T) {
	whole := wholeRequest(keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil)}, nil))
	header := strings.Index(whole, "{")
	for _, tc := range []struct {
		name string
		at   int // octets that come at once
		most time.Duration
		miss bool
	}{{"in the header", 0, push.HeaderTimeout, false}, {"in the body", header, push.ReadTimeout, true}} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := pipes{conns: make(chan net.Conn), done: make(chan struct{})}
				s, err := kea.NewServer(kea.ServerConfig{Push: l})
				errtest.Must(t, err)
				ctx, cancel := context.WithCancel(t.Context())
				served := make(chan error)
				go func() { served <- s.Serve(ctx) }()
				ours, theirs := net.Pipe()
				l.conns <- theirs
				began := time.Now()
				wrote := make(chan struct{})
				go func() {
					defer close(wrote)
					_, err := io.WriteString(ours, whole[:tc.at])
					for i := tc.at; err == nil && i < len(whole); i++ {
						_, err = io.WriteString(ours, whole[i:i+1])
						<-time.After(time.Second)
					}
				}()
				_, _ = io.Copy(io.Discard, ours)
				if took := time.Since(began); took > tc.most+time.Second {
					t.Errorf("ended after %v", took)
				}
				ours.Close()
				<-wrote
				if missed := keatest.Reporter(s).LostPushes.Load() > 0 && !keatest.Receiver(s).Stalled(); missed != tc.miss {
					t.Errorf("missed: %v", !tc.miss)
				}
				cancel()
				if err := <-served; err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// TestTornRequestIsMadeGoodAtOnce, although nothing else is pushed; many of them cost no more than one statement now and then.
func TestTornRequestIsMadeGoodAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := kea.NewServer(keatest.IdleConfig(false, true))
		errtest.Must(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		run := keatest.Sender(s).NewRun(ctx, keatest.NewClusterSink(time.Now))
		go func() { done <- run.Loop(ctx) }()
		synctest.Wait()
		began := time.Now()
		keatest.Reporter(s).NoteLostPush()
		<-run.Lister.Requests
		if took := time.Since(began); took != 0 {
			t.Errorf("asked for after %v", took)
		}
		for range 100 {
			keatest.Reporter(s).NoteLostPush()
			synctest.Wait()
		}
		<-run.Lister.Requests
		if took := time.Since(began); took != merge.RepairPause {
			t.Errorf("asked for again after %v", took)
		}
		<-time.After(2 * merge.RepairPause)
		if len(run.Lister.Requests) != 0 {
			t.Error("asked for without need")
		}
		cancel()
		<-done
	})
}
