package push_test

import (
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// logged is a log that may be read while it is written.
type logged struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// TestTheWrongKeaPushes: a DHCPv4 server that takes the agent for its backup peer is logged once, and is trouble as long as it is connected.
func TestTheWrongKeaPushes(t *testing.T) {
	var log logged
	r := keatest.Start(t, kea.ServerConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	keatest.State(r.Server).Family.Set(scan.IPv6)
	for range 3 {
		reply := r.Post(`{"command":"lease4-update","service":["dhcp4"],"arguments":{"ip-address":"192.0.2.7","force-create":true}}`)
		if reply.Status != 200 || reply.Result != control.ResultUnsupported {
			t.Errorf("%+v", reply)
		}
	}
	const says = "pushes from 127.0.0.1, and its leases are not fed: make this agent a backup peer of the DHCPv6 server (kea-dhcp6)"
	if c := r.Server.Condition(); !strings.Contains(c.Trouble, says) || c.Notice != "" {
		t.Errorf("%+v", c)
	}
	if n := strings.Count(log.String(), says); n != 1 {
		t.Errorf("logged %d times:\n%s", n, log.String())
	}
	if reply := r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil)}, nil)); reply.Result != 0 {
		t.Errorf("%+v", reply)
	}
	if c := r.Server.Condition(); c.Trouble != "" || !strings.Contains(c.Notice, says) {
		t.Errorf("beside the right one: %+v", c)
	}
	r.Client.CloseIdleConnections()
	waittest.Until(t, "it is no trouble any more", func() bool { return r.Server.Condition().Notice == "" })
}

// TestKeaServesAlthoughTheRoleIsWrong: a Kea that has been told that this agent is its standby takes it for down, and serves alone. It
// would wait for ever for a peer that says that it is a backup.
func TestKeaServesAlthoughTheRoleIsWrong(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	keas, urls := keatest.NewPair(t, -1)
	l, err := net.Listen("tcp", strings.TrimSuffix(strings.TrimPrefix(urls[1], "http://"), "/"))
	errtest.Must(t, err)
	r := keatest.Start(t, kea.ServerConfig{Push: l})
	kea := keas[0]
	kea.Start()
	waittest.Until(t, "Kea asks how its partner is", func() bool { return r.Server.Totals().Requests > 0 })
	kea.Until("serves alone", func() bool {
		var heartbeat struct{ State string }
		return kea.Command("ha-heartbeat", nil, &heartbeat) == nil && heartbeat.State == "partner-down"
	})
}
