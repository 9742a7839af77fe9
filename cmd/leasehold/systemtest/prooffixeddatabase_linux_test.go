package systemtest

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/udp"
)

// TestFixedHistoriesWithDatabase is TestFixedHistories for the sites whose two Keas share a database, with an agent each.
func TestFixedHistoriesWithDatabase(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, kind := range databaseSiteKinds() {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			f := startFixedHistory(t, kind.name)
			began := time.Now() // only a look in the log tells the cluster that two agents read one database; a look for a query does not
			f.await(f.s, "both agents have looked", func() (netip.Addr, bool) { return f.s.free, f.showSource(f.s).CompleteMS > began.UnixMilli() })
			f.returnWhileFrozen()
			f.leaseWithOneAgent(f.last, f.first)
			f.leaseWithOneAgent(f.first, f.last)
			if f.faults["missing leases forgotten"] > 0 {
				t.Error("the cluster has proposed to forget leases, though none was lost")
			}
			f.failOverToOlderCopy()
		})
	}
}

// requireWorkingAgent gets a lease at each server, and has one released and one deleted. The cluster must tell all that, and answer for free addresses.
func (f *fixedHistory) requireWorkingAgent() {
	released, deleted := f.leaseAt(f.first), f.leaseAt(f.last)
	f.requireLeases()
	f.book.release(released)
	f.deleteRow(f.s, deleted.address)
	f.awaitEnd(released)
	f.awaitEnd(deleted)
	f.requireLeases()
}

// leaseWithOneAgent: either agent is enough, also for the leases of the other's Kea.
func (f *fixedHistory) leaseWithOneAgent(present, absent *proofServer) {
	f.heal()
	f.stopAgent(absent)
	f.requireWorkingAgent()
	if !f.s.ipv6 {
		f.askWhileFrozen(present)
	}
	f.bringAgentBack(absent)
	f.awaitCounting(absent)
}

// askWhileFrozen: when the only agent goes on, queries wait for its look. It must first read the new leases, which are behind a long transaction.
func (f *fixedHistory) askWhileFrozen(v *proofServer) {
	f.freezeAgent(v)
	f.s.database.SQL("CREATE TABLE IF NOT EXISTS ballast (n int); INSERT INTO ballast SELECT 1 FROM " +
		"(SELECT 1 FROM information_schema.columns LIMIT 400) a, (SELECT 1 FROM information_schema.columns LIMIT 400) b")
	f.clients++
	address := f.newLease(f.s, f.s.nameClient(f.clients))
	f.judge.readFiles(f.s)
	answer := f.asker.byAddress(f.Nodes[0], address)
	f.bringAgentBack(v)
	answerWithin(answer, udp.DefaultHold) // the judge sees it
	f.requireLeases()
}

// returnWhileFrozen: an agent that is late sends ends of leases that have begun again since. They must end nothing. Its next message would mend
// such a fault, so the test asks without a break. The agent is frozen before the release, after it, or not at all.
func (f *fixedHistory) returnWhileFrozen() {
	u := f.leaseAt(f.first)
	address, stopAsking := u.address, func() {}
	if address.Is4() {
		stopAsking = f.startWork(func(ctx context.Context) {
			for historyPause(ctx, time.Millisecond) {
				f.asker.byAddress(f.Nodes[0], address)
			}
		})
	}
	for round := range 30 {
		if round%3 == 0 {
			f.freezeAgent(f.last)
		}
		f.await(f.s, "the lease is released", func() (netip.Addr, bool) {
			f.book.release(u) // nothing confirms it in DHCPv4
			return address, f.judge.listLeases(f.s)[address] == nil
		})
		if round%3 == 1 {
			f.freezeAgent(f.last)
		}
		f.await(f.s, "the client has its address again", func() (netip.Addr, bool) {
			return address, f.book.request(stepRequest, u.client, address, u.server) == address
		})
		f.askForLeases()
		f.bringAgentBack(f.last)
		f.askForLeases()
	}
	stopAsking()
	f.stopAgent(f.first) // an end that comes now shows that the late agent has sent all earlier ones
	last := f.leaseAt(f.last)
	f.awaitLeases(f.s)
	f.book.release(last)
	f.awaitEnd(last)
	f.requireLeases()
	f.bringAgentBack(f.first)
	f.awaitCounting(f.first)
}

// failOverToOlderCopy: the new server lacks a lease, which stays, and has one that had ended, which returns.
func (f *fixedHistory) failOverToOlderCopy() {
	returns := f.leaseAt(f.first)
	f.stopDatabase(f.s, false)
	f.copyDatabase(f.s)
	f.bringDatabaseBack(f.s)
	lost := f.leaseAt(f.last)
	f.requireLeases()
	f.deleteRow(f.s, returns.address)
	f.awaitEnd(returns)
	f.stopDatabase(f.s, true)
	f.promoteStandby(f.s)
	if leases := f.judge.listLeases(f.s); leases[lost.address] != nil || leases[returns.address] == nil {
		f.t.Fatalf("the new server is no older copy: it has %v", leases)
	}
	f.awaitLeases(f.s) // so the cluster has the new server's list
	if !f.s.ipv6 {
		f.awaitAnswer(f.Nodes[0], f.s, lost.address, answerActive)
	} else if f.routers[f.s].copyRoutes()[lost.address].client != lost.client {
		f.t.Errorf("the route of %v has ended, though its client uses it", lost.address)
	}
	f.requireLeases()
}
