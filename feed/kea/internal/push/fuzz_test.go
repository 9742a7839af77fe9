package push_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/push"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// instantHandler answers without a cluster: everything that is put is acknowledged. The rows are kept.
func instantHandler(t testing.TB) (h *kea.Server, taken func() []record.Row) {
	t.Helper()
	s, err := kea.NewServer(keatest.WithClock(kea.ServerConfig{Leases: "x"}, keatest.RecordedNow))
	errtest.Must(t, err)
	var rows []record.Row
	ending, done := make(chan struct{}), make(chan struct{})
	receipt := make(chan struct{})
	close(receipt)
	go func() {
		defer close(done)
		for {
			select {
			case <-keatest.Receiver(s).Ready():
				for _, p := range keatest.Receiver(s).Take() {
					rows = append(rows, p.Rows...)
					keatest.Receiver(s).Release(p, true)
					p.Receipts <- receipt
				}
			case <-ending:
				return
			}
		}
	}()
	t.Cleanup(func() { close(ending); <-done })
	return s, func() []record.Row {
		r := rows
		rows = nil
		return r
	}
}

// FuzzPushBody holds what is made of any body against encoding/json: it is an answer of Kea's form, every lease in it is either
// taken or named as failed, and those that were good before stay good.
func FuzzPushBody(f *testing.F) {
	for _, path := range recordings(f) {
		bodies, _ := recorded(f, path)
		for _, b := range bodies {
			f.Add([]byte(b))
		}
	}
	for _, b := range []string{"", "{}", "[]", "[{}]", `{"command":"ha-heartbeat"}`, `{"command":"lease6-bulk-apply","arguments":{"leases":[{}],"deleted-leases":[[]]}}`,
		`{"command":"lease6-add","arguments":{"ip-address":"2001:db8::1"}}`, keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil)}, []map[string]any{keatest.SomeLease(1, nil)})} {
		f.Add([]byte(b))
	}
	h, taken := instantHandler(f)
	f.Fuzz(func(t *testing.T, body []byte) {
		w := httptest.NewRecorder()
		before := h.Totals()
		keatest.Receiver(h).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body)))
		rows, after := taken(), h.Totals()
		reply, err := keatest.ReadReply(w.Code, w.Body.Bytes())
		errtest.Must(t, err)
		var q struct {
			Command   string
			Arguments struct {
				Leases  []json.RawMessage
				Deleted []json.RawMessage `json:"deleted-leases"`
			}
		}
		if json.Unmarshal(body, &q) != nil || q.Command != "lease6-bulk-apply" {
			return
		}
		leases := len(q.Arguments.Leases) + len(q.Arguments.Deleted)
		refused := int(after.Refused - before.Refused)
		if reply.Result == 0 && len(rows)+refused != leases {
			t.Errorf("of %d leases %d are taken and %d are counted as bad", leases, len(rows), refused)
		}
		if len(reply.Failed) != min(refused, push.MaxFailed) {
			t.Errorf("%d leases are listed as failed and %d are counted", len(reply.Failed), refused)
		}
		for _, failed := range reply.Failed {
			if text := fmt.Sprint(failed["error-message"]); !strings.Contains(text, "leases[") {
				t.Errorf("a failure without a place: %s", text)
			}
		}
	})
}

// FuzzPushOctets sends any octets to the socket: whatever they are, the next peer is served.
func FuzzPushOctets(f *testing.F) {
	good := keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil)}, nil)
	whole := fmt.Sprintf("POST / HTTP/1.1\r\nHost: 192.0.2.2\r\nContent-Length: %d\r\nContent-Type: application/json\r\n\r\n%s", len(good), good)
	for _, s := range []string{whole, whole + whole, whole[:40], whole[:len(whole)-5], strings.Replace(whole, "Content-Length: ", "Content-Length: 9", 1),
		"GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\x02\x00", "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\nHost: x\r\n\r\n5\r\n{\"com\r\n", "POST / HTTP/9.9\r\n\r\n",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", strings.Repeat("A", 20000)} {
		f.Add([]byte(s))
	}
	r := keatest.Start(f, keatest.WithClock(kea.ServerConfig{}, keatest.RecordedNow))
	address := strings.TrimSuffix(strings.TrimPrefix(r.URL, "http://"), "/")
	f.Fuzz(func(t *testing.T, octets []byte) {
		c, err := net.Dial("tcp", address)
		errtest.Must(t, err)
		defer c.Close()
		errtest.Must(t, c.SetDeadline(time.Now().Add(time.Minute)))
		_, _ = c.Write(octets) // it may have been closed by then
		_ = c.(*net.TCPConn).CloseWrite()
		if _, err := io.Copy(io.Discard, c); err != nil && !strings.Contains(err.Error(), "reset") {
			t.Errorf("the connection stays: %v", err)
		}
		reply, err := keatest.Post(t.Context(), r.Client, r.URL, keatest.Bulk([]map[string]any{keatest.SomeLease(1, nil)}, nil), nil)
		if err != nil || reply.Result != 0 {
			t.Errorf("the next peer: %+v, %v", reply, err)
		}
	})
}
