package node_test

import (
	"log/slog"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node"
)

// TestRawFragmentsAreASetting checks that a node opens a raw socket only if the configuration asks for it. The default is off, because IPsec policies for
// UDP do not apply to packets that are sent through a raw socket.
func TestRawFragmentsAreASetting(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	raw := node.OpenRaw(config.UDP{RawFragments: true}, log)
	if raw == nil {
		t.Skip("a raw socket needs CAP_NET_RAW")
	}
	if err := raw.Close(); err != nil {
		t.Error(err)
	}
	if raw := node.OpenRaw(config.Default().UDP, log); raw != nil {
		t.Error("there is a raw socket", raw.Close())
	}
}
