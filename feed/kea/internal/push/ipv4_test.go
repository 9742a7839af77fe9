package push_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestIPv4Pushes: the first push tells the family, and Kea's pushes come to what it listed, but for what an operator did and what ran out.
func TestIPv4Pushes(t *testing.T) {
	for dir, now := range keatest.Recorded4 {
		sink := leasetest.NewSink(now)
		s := keatest.Follow4(t, keatest.WithClock(kea.ServerConfig{Push: keatest.IdleListener{}}, func() time.Time { return now }), sink)
		for _, text := range keatest.Lines4(t, dir+"/ha-backup.jsonl") {
			if answer := serve(t, s, text); answer.Result != 0 || !strings.HasPrefix(answer.Text, "IPv4 lease") || keatest.State(s).IsOtherFamily(t.Context(), scan.IPv4, true) {
				t.Fatalf("%s: %+v", text, answer)
			}
		}
		seen := sink.Seen()
		for _, step := range []string{"REASON_RELEASED 198.51.100.16/32", "REASON_DECLINED 198.51.100.17/32"} {
			if !slices.Contains(seen.Steps, step) {
				t.Errorf("%s: no %s in %q", dir, step, seen.Steps)
			}
		}
		for _, text := range keatest.Lines4(t, dir+"/leases.jsonl") {
			var r record.Row
			errtest.Must(t, record.ParseLease(scan.IPv4, []byte(text), &r))
			l, has := seen.Leases[r.Prefix]
			if added := r.Prefix.Addr().String() == "198.51.100.125"; !added && r.State != record.StateReclaimed &&
				(has != r.Leased() || has && !bytes.Equal(l.V4.RelayAgentInfo, r.AgentInfo)) {
				t.Errorf("%s: Kea lists %s, the sink has %v", dir, text, l.V4)
			}
		}
		if !keatest.State(s).IsOtherFamily(t.Context(), scan.IPv6, true) {
			t.Error("a push of the DHCPv6 server is taken")
		}
	}
}

// TestIPv4PushWhileKeaIsDown: where the command API will tell the family, a push of kea-dhcp4 does not.
func TestIPv4PushWhileKeaIsDown(t *testing.T) {
	fake := keatest.NewControl(t, control.ControlConfig{URL: "unix:" + filepath.Join(t.TempDir(), "none")})
	s, err := kea.NewServer(kea.ServerConfig{Push: keatest.IdleListener{}, Control: fake})
	errtest.Must(t, err)
	if answer := serve(t, s, `{"command":"lease4-update"}`); s.IPv4() || answer.Result != control.ResultUnsupported {
		t.Errorf("IPv4: %v, %+v", s.IPv4(), answer)
	}
	if keatest.State(s).IsOtherFamily(t.Context(), scan.IPv6, true) {
		t.Error("a push of the DHCPv6 server is refused")
	}
}

// serve passes a request to the handler for pushes, without a socket.
func serve(t *testing.T, s *kea.Server, body string) keatest.PushReply {
	t.Helper()
	w := httptest.NewRecorder()
	keatest.Receiver(s).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(body)))
	reply, err := keatest.ReadReply(w.Code, w.Body.Bytes())
	errtest.Must(t, err)
	return reply
}
