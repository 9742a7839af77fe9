package kea

import (
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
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
	r := start(t, ServerConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	r.server.kea.Family.Set(scan.IPv6)
	for range 3 {
		reply := r.post(`{"command":"lease4-update","service":["dhcp4"],"arguments":{"ip-address":"192.0.2.7","force-create":true}}`)
		if reply.status != 200 || reply.result != control.ResultUnsupported {
			t.Errorf("%+v", reply)
		}
	}
	const says = "pushes from 127.0.0.1, and its leases are not fed: make this agent a backup peer of the DHCPv6 server (kea-dhcp6)"
	if c := r.server.Condition(); !strings.Contains(c.Trouble, says) || c.Notice != "" {
		t.Errorf("%+v", c)
	}
	if n := strings.Count(log.String(), says); n != 1 {
		t.Errorf("logged %d times:\n%s", n, log.String())
	}
	if reply := r.post(bulk([]map[string]any{someLease(0, nil)}, nil)); reply.result != 0 {
		t.Errorf("%+v", reply)
	}
	if c := r.server.Condition(); c.Trouble != "" || !strings.Contains(c.Notice, says) {
		t.Errorf("beside the right one: %+v", c)
	}
	r.client.CloseIdleConnections()
	waittest.Until(t, "it is no trouble any more", func() bool { return r.server.Condition().Notice == "" })
}
