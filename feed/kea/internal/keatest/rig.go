package keatest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// rig is a Server that runs: its listener, and its runs into one cluster.
type rig struct {
	t      testing.TB
	Ctx    context.Context
	Server *kea.Server
	Sink   *ClusterSink
	URL    string
	Stop   func()
	Group  sync.WaitGroup
	Client *http.Client
}

// Listen is a listener on loopback.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	return l
}

// Start runs a server whose listener is config.Push, or a new one.
func Start(t testing.TB, config kea.ServerConfig) *rig {
	t.Helper()
	if config.Push == nil {
		config.Push = Listen(t)
	}
	s, err := kea.NewServer(config)
	errtest.Must(t, err)
	now := *clockIn(&config)
	if now == nil {
		now = time.Now
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute) // only to end a test that hangs
	r := &rig{t: t, Ctx: ctx, Server: s, Sink: NewClusterSink(now), URL: "http://" + config.Push.Addr().String() + "/",
		Client: &http.Client{Transport: &http.Transport{}}}
	serving, end := context.WithCancel(ctx)
	r.Group.Go(func() {
		if err := s.Serve(serving); err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	r.Run()
	t.Cleanup(func() {
		r.Client.CloseIdleConnections()
		r.Stop()
		end()
		r.Group.Wait()
		cancel()
	})
	return r
}

// Run begins a run; stop ends it, as the agent does when the cluster has lost the epoch.
func (r *rig) Run() {
	ctx, cancel := context.WithCancel(r.Ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := r.Server.Run(ctx, r.Sink); err == nil || ctx.Err() == nil {
			r.t.Errorf("Run ended with %v", err)
		}
	}()
	r.Stop = sync.OnceFunc(func() { cancel(); <-done })
}

// PushReply is what a peer was answered.
type PushReply struct {
	Status int
	Result int
	Text   string
	Failed []map[string]any
	Raw    string
}

// Post sends a body and reads the answer as Kea does: a list of one element, or an object.
func (r *rig) Post(body string) PushReply {
	r.t.Helper()
	reply, err := Post(r.Ctx, r.Client, r.URL, body, nil)
	errtest.Must(r.t, err)
	return reply
}

// Post sends a push. prepare, if not nil, may change the request.
func Post(ctx context.Context, client *http.Client, url, body string, prepare func(*http.Request)) (PushReply, error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return PushReply{}, err
	}
	q.Header.Set("Content-Type", "application/json")
	if prepare != nil {
		prepare(q)
	}
	response, err := client.Do(q)
	if err != nil {
		return PushReply{}, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return PushReply{}, err
	}
	return ReadReply(response.StatusCode, text)
}

// ReadReply decodes the answer to a push.
func ReadReply(status int, text []byte) (PushReply, error) {
	var one struct {
		Result    *int
		Text      string
		Arguments struct {
			Failed  []map[string]any `json:"failed-leases"`
			Deleted []map[string]any `json:"failed-deleted-leases"`
		}
	}
	object := bytes.TrimSuffix(bytes.TrimPrefix(bytes.TrimSpace(text), []byte("[")), []byte("]"))
	if bytes.Contains(text, []byte(`"arguments":[`)) {
		object = bytes.Replace(object, []byte(`"arguments":[`), []byte(`"list":[`), 1)
	}
	if err := json.Unmarshal(object, &one); err != nil || one.Result == nil {
		return PushReply{}, fmt.Errorf("answer %q: %w", text, err)
	}
	return PushReply{status, *one.Result, one.Text, append(one.Arguments.Failed, one.Arguments.Deleted...), string(text)}, nil
}

// RecordedNow is when the recordings were made: nothing in them has run out.
func RecordedNow() time.Time { return time.Unix(SomeCLTT+300, 0) }

// SomeLease is a lease in the words of lease6-bulk-apply.
func SomeLease(i int, members map[string]any) map[string]any {
	l := map[string]any{"ip-address": fmt.Sprintf("2001:db8::%x", i+1), "type": "IA_NA", "duid": fmt.Sprintf("00:03:00:01:%02x:%02x", i>>8&255, i&255), "iaid": i,
		"valid-lft": 7200, "preferred-lft": 3600, "expire": RecordedNow().Unix() + 7200, "subnet-id": 1, "state": 0}
	maps.Copy(l, members)
	return l
}

// Bulk returns a lease6-bulk-apply command.
func Bulk(leases, deleted []map[string]any) string {
	if leases == nil {
		leases = []map[string]any{}
	}
	text, err := json.Marshal(map[string]any{"command": "lease6-bulk-apply", "service": []string{"dhcp6"},
		"arguments": map[string]any{"leases": leases, "deleted-leases": deleted}})
	if err != nil {
		panic(err)
	}
	return string(text)
}

// Dial is a connection to a rig's listener, that is closed at the end.
func (r *rig) Dial() net.Conn {
	r.t.Helper()
	c, err := (&net.Dialer{}).DialContext(r.Ctx, "tcp", strings.TrimSuffix(strings.TrimPrefix(r.URL, "http://"), "/"))
	errtest.Must(r.t, err)
	r.t.Cleanup(func() { c.Close() })
	errtest.Must(r.t, c.SetDeadline(time.Now().Add(time.Minute)))
	return c
}
