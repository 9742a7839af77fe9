package systemtest

import (
	"errors"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// TestLoneNodeIsTheLastChoice: the shared address leads to a node that gives partial answers only if no node is ready. It prefers that node to
// one that gives nothing, also after a restart.
func TestLoneNodeIsTheLastChoice(t *testing.T) {
	for name, start := range map[string]func(testing.TB, ...string) *failoverRig{"keepalived": startKeepalived, "bird": startBird} {
		t.Run(name, func(t *testing.T) {
			r := start(t, "read={hold: 1s, max_staleness: 2s, max_isolation: 1h}")
			r.feedRelay(t, 200)
			lone := r.holder(t)
			others := without(r.Nodes, lone)
			awaitPartial := func(what, server string) {
				t.Helper()
				ctx, config := clitest.Deadline(t, time.Minute), r.requestor(300*time.Millisecond)
				config.AcceptPartial = true
				clitest.Until(t, ctx, what, func() bool {
					got := 0
					err := requestor.QueryAny(ctx, []string{server}, config, r.Query, func(*requestor.Client) error { got++; return nil })
					return errors.Is(err, requestor.ErrPartialAnswer) && got == r.Want
				})
			}
			for _, n := range others { // VRRP and BGP still pass
				lone.Host.Run("ip", "-6", "route", "add", "blackhole", n.Host.Addr.String())
			}
			awaitPartial("the node is alone", lone.Leasequery)
			r.askUntilComplete(t, clitest.Deadline(t, time.Minute))

			for _, n := range r.Nodes {
				n.Kill()
			}
			others[0].configure(t, []string{"read.max_isolation=0s"})
			others[0].Start()
			if name == "keepalived" {
				clitest.Until(t, clitest.Deadline(t, time.Minute), "the node that gives nothing has the address", func() bool { return r.Holds(t, others[0]) })
			}
			lone.Start()
			awaitPartial("the address leads to the node that has restarted alone", r.Server)

			others[1].Start()
			r.askUntilComplete(t, clitest.Deadline(t, time.Minute))
		})
	}
}
