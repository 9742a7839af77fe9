package kea

import (
	"net"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// TestKeaServesAlthoughTheRoleIsWrong: a Kea that has been told that this agent is its standby takes it for down, and serves alone. It
// would wait for ever for a peer that says that it is a backup.
func TestKeaServesAlthoughTheRoleIsWrong(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	keas, urls := newPair(t, -1)
	l, err := net.Listen("tcp", strings.TrimSuffix(strings.TrimPrefix(urls[1], "http://"), "/"))
	errtest.Must(t, err)
	r := start(t, ServerConfig{Push: l})
	kea := keas[0]
	kea.start()
	waittest.Until(t, "Kea asks how its partner is", func() bool { return r.server.Totals().Requests > 0 })
	kea.until("serves alone", func() bool {
		var heartbeat struct{ State string }
		return kea.command("ha-heartbeat", nil, &heartbeat) == nil && heartbeat.State == "partner-down"
	})
}
