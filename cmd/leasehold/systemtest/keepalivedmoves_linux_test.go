package systemtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestKeepalivedMovesOnlyWhenItMust: once for each planned stop, never back, and not for a delay that a leader outlasts. It does leave a
// node that is not ready.
func TestKeepalivedMovesOnlyWhenItMust(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it takes minutes")
	r := startKeepalived(t, "drain.delay=200ms")
	rest := func() *nsNode {
		r.holder(t)
		<-time.After(500 * time.Millisecond) // a backup that wants the address takes it after three advertisements
		return r.holder(t)
	}
	n := rest()
	moves := func(what string, rounds, each int, do func()) {
		before := r.Takeovers()
		for range rounds {
			do()
			n = rest()
		}
		got := r.Takeovers() - before
		t.Logf("%d %s: %d takeovers", rounds, what, got)
		if got != rounds*each {
			t.Errorf("want %d", rounds*each)
		}
	}
	moves("planned stops", roundsOf(t, 20), 1, func() {
		n.Stop(time.Minute)
		n.Start()
	})
	moves("delays", 6, 0, func() {
		n.Freeze()
		<-time.After(350 * time.Millisecond) // the delay
		n.Thaw()
	})
	moves("times not ready", 2, 1, func() {
		n.Host.Run("nft", `add table inet cut; add chain inet cut in { type filter hook input priority 0; }; add rule inet cut in iif != lo meta l4proto tcp drop`)
		clitest.Until(t, clitest.Deadline(t, time.Minute), "the address has left "+n.Name, func() bool { return !r.Holds(t, n) })
		n.Host.Run("nft", "delete table inet cut")
	})
}

// startListening starts a node for each value of leasequery.listen_ipv4. Their hosts are 192.0.2.1 and on.
func startListening(t *testing.T, listen ...string) *nsCluster {
	t.Helper()
	c := newNSCluster(t, len(listen))
	for i, n := range c.Nodes {
		n.configure(t, []string{fmt.Sprintf("leasequery.listen_ipv4=%q", listen[i]), `requestors=[{name: relay, prefixes: ["192.0.2.0/24"]}]`})
		n.Start()
	}
	c.AwaitReady(t)
	return c
}

// TestKeepalivedIPv4: the address goes only to nodes that listen at it, although the others have higher priorities.
func TestKeepalivedIPv4(t *testing.T) {
	const address = "192.0.2.67"
	r := shareAddress(t, startListening(t, "", "192.0.2.2:67", "", "0.0.0.0:67", address+":67"), "--address", address+"/24")
	r.Relay.Run("sh", "-c", `echo '{"address": "100.64.0.10", "mac": "02:00:00:00:00:01", "valid": 4000}' | "$0" feed push --source a --cluster "$1"`,
		clitest.Binary(t), r.Nodes[0].GRPC)
	r.holder(t)
	ctx := clitest.Deadline(t, time.Minute)
	for range 2 {
		var holder *nsNode
		clitest.Until(t, ctx, "a node that runs has the address", func() bool {
			for i, n := range r.Nodes {
				if n.Running() && hasAddress(t, n.Host, address) {
					if holder = n; i < 3 {
						t.Fatalf("%s has the address, and does not listen at it", n.Name)
					}
				}
			}
			return holder != nil
		})
		for _, over := range []string{"--udp=true", "--udp=false"} {
			clitest.Until(t, ctx, holder.Name+" answers with "+over, func() bool {
				out, _ := r.Relay.TryRun(clitest.Binary(t), "query", "mac", "02:00:00:00:00:01", over, "--server", address)
				return strings.Contains(out, "100.64.0.10")
			})
		}
		holder.Kill()
	}
}
