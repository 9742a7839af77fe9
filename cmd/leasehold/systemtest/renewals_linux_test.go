package systemtest

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

// TestStoppedRenewalsAreFound lets the clients of a real Kea pair renew. Absent agents are no reason for the finding. A cut line is, before any
// lease ends, and the finding outlasts a restart of all nodes.
func TestStoppedRenewalsAreFound(t *testing.T) {
	t.Parallel()
	const clients, interval = 16, 6 * time.Second
	h := newProofHistory(newProofLab(t))
	s := h.site("kea6pair", 2*clients, 10*time.Minute)
	h.heal()
	addresses := make([]netip.Addr, clients)
	for i := range addresses {
		addresses[i] = h.newLease(s, s.nameClient(i))
	}
	h.startWork(func(ctx context.Context) {
		for i := 0; historyPause(ctx, interval/clients); i = (i + 1) % clients {
			h.book.request(stepRenew, s.nameClient(i), addresses[i], s.servers...)
		}
	})
	doctor := func(n *nsNode) string {
		out, _ := h.relay.TryRun(clitest.Binary(t), "doctor", "--cluster="+n.GRPC) // its status says how bad the findings are
		return out
	}
	awaitAll := func(what string, holds func(string) bool) {
		t.Helper()
		h.await(s, what, func() (netip.Addr, bool) {
			return s.link, !slices.ContainsFunc(h.Nodes, func(n *nsNode) bool { return !holds(doctor(n)) })
		})
	}
	isQuiet := func(out string) bool {
		return strings.Contains(out, "the renewals of 16 clients") && !strings.Contains(out, "renewals-stopped")
	}
	awaitAll("the clients are watched", isQuiet)

	for _, v := range s.servers {
		h.Lab.CutBoth(s.relayHost, v.host)
	}
	warns := func(out string) bool {
		return strings.Contains(out, "WARNING: Since ") && strings.Contains(out, " no customer on the link "+s.link.String()+"/64 has renewed [renewals-stopped]")
	}
	awaitAll("doctor warns", warns)
	for _, n := range h.Nodes {
		n.Stop(proofPatience)
	}
	h.startNodes()
	awaitAll("doctor still warns", warns)
	for _, v := range s.servers {
		h.Lab.Mend(s.relayHost, v.host)
	}
	awaitAll("the finding ends", isQuiet)

	// This comes last. While only one agent is back, a server may be down, and clients are then late only when they do not rebind.
	for _, v := range s.servers {
		h.stopAgent(v)
	}
	historyPause(t.Context(), 3*interval)
	if out := doctor(h.Nodes[0]); !isQuiet(out) {
		t.Fatalf("without agents:\n%s", out)
	}
}
