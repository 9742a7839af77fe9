package systemtest

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// TestSignalsHastenTheStop stops a node in the middle of an answer that nobody reads: the first signal leaves everything as it is,
// the second ends the wait for addresses, the third ends the answer with QueryTerminated.
func TestSignalsHastenTheStop(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "drain={delay: 10m, timeout: 10m}")
	n, ctx := c.Nodes[0], clitest.Deadline(t, 2*time.Minute)
	source, err := synthetic.New(synthetic.Config{Leases: 150_000}) // more than all buffers on the way hold
	errtest.Must(t, err)
	errtest.Must(t, newAgent(t, c, "kea", source).Run(ctx))
	conn, err := requestor.Dial(ctx, n.LeasequeryTCP, requestor.Config{ClientID: cli.NewDUID(), ReceiveBuffer: 64 << 10})
	errtest.Must(t, err)
	defer conn.Close()
	clients := 0
	q := requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: source.Relay(0).ID}
	err = conn.Query(ctx, q, func(*requestor.Client) error {
		if clients++; clients > 1 {
			return nil
		}
		signalNode(t, n, syscall.SIGTERM)
		awaitHealth(t, n, "draining")
		if err := askOnce(ctx, n); err != nil {
			t.Errorf("ask while addresses move: %v", err)
		}
		signalNode(t, n, syscall.SIGTERM)
		clitest.Until(t, ctx, "connections are refused", func() bool { return errors.Is(askOnce(ctx, n), syscall.ECONNREFUSED) })
		signalNode(t, n, syscall.SIGTERM)
		clitest.Until(t, ctx, "the answer is ended", func() bool {
			log, err := n.Log()
			return err == nil && strings.Contains(log, "ending running answers with QueryTerminated")
		})
		return nil
	})
	status, ok := errors.AsType[*requestor.StatusError](err)
	if !ok || status.Status != dhcpv6.StatusQueryTerminated || !status.Partial {
		t.Errorf("the answer ended with %v after %d of %d clients, want QueryTerminated", err, clients, source.Clients())
	}
	awaitEnd(t, ctx, n)
}
