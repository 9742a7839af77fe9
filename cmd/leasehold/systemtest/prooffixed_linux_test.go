package systemtest

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/udp"
)

// fixedHistory is a history of one site, whose clients act only when a case says so.
type fixedHistory struct {
	*proofHistory
	s           *proofSite
	first, last *proofServer // the same, unless the site is a pair
	clients     int
}

// TestFixedHistories brings the faults of TestRandomHistoryWithRealServers to each site with lease files, one by one, before the same judge. No
// lease runs out or is renewed, so the machine's speed decides nothing, and nothing mends a lease that the cluster has dropped.
func TestFixedHistories(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, kind := range fileSiteKinds() {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			f := startFixedHistory(t, kind.name)
			cases := []func(){f.releaseAndReturn, f.leaseWithoutAgent}
			if kind.program == "kea" {
				cases = append(cases, f.deleteAtOneServer)
			}
			if kind.program == "kea" && kind.pair != "" {
				cases = append(cases, f.deleteWithoutPartnersAgent)
			}
			if kind.pair != "" {
				cases = append(cases, f.maintainServer, f.releaseDuringCut)
			}
			for _, play := range cases {
				play()
				f.heal()
				f.requireLeases()
				f.judgeReleases(f.s)
			}
			f.killLeader()
			f.loseFile(f.last) // last, and without healing: dhcpd now waits for a lease time before it works in its pair
			f.startNodes()
			f.leaseAt(f.first)
			f.requireLeases()
		})
	}
}

// TestRecoveringPartnerCounts: dhcpd enters the state partner-down without an operator when its partner returns without leases. That partner
// fetches the leases, and keeps one whose release it misses.
func TestRecoveringPartnerCounts(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	f := startFixedHistory(t, "dhcpdpair")
	f.leaseAtAll()
	f.freezeAgent(f.last)
	u := f.leaseAt(f.first)
	f.loseFile(f.last)
	f.await(f.s, "the partner has fetched the lease", func() (netip.Addr, bool) { return u.address, len(f.judge.listLeases(f.s)[u.address]) == 2 })
	f.cutPair(f.s)
	f.book.release(u)
	f.await(f.s, "only the partner has the lease", func() (netip.Addr, bool) { return u.address, len(f.judge.listLeases(f.s)[u.address]) == 1 })
	f.leaseAt(f.first)
	if got := answerWithin(f.asker.byAddress(f.Nodes[0], f.s.free), udp.DefaultHold); got != answerNone {
		t.Fatalf("%s for a free address, though nobody has looked at %s", got, f.last.host.Name)
	}
	f.bringAgentBack(f.last)
	f.requireLeases()
}

// TestPrefixGivenTwice: a wiped standby gives a prefix in use to a second client, and then loses its file. Now only the cluster knows that client.
// The route goes to the client that contacted a server last (docs/troubleshooting.md), and operators see the conflict.
func TestPrefixGivenTwice(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	f := startFixedHistory(t, "kea6pair")
	u := f.leaseAtAll()
	second := f.s.nameClient(f.clients + 1)
	request := func(step dhcpStep, client uint32, v *proofServer) {
		f.await(f.s, v.host.Name+" gives the prefix", func() (netip.Addr, bool) {
			offer, _ := f.s.relay.send(stepDiscover, client, netip.Addr{}, v) // a request needs the server's DUID
			return u.address, offer.address.IsValid() && f.book.request(step, client, u.address, v) == u.address
		})
	}
	awaitRoute := func(client uint32) {
		f.await(f.s, "the route goes to the last client", func() (netip.Addr, bool) {
			r := f.routers[f.s]
			return u.address, r.fetchPrefixes(t.Context())[u.address] == client && r.copyRoutes()[u.address].client == client
		})
	}
	f.cutPair(f.s)
	errtest.Must(t, f.wipeLeases(f.last))
	historyPause(t.Context(), 2*time.Second) // servers write whole seconds
	request(stepRequest, second, f.last)
	awaitRoute(second)

	f.last.server.KillGroup() // before its partner can fetch the lease
	f.mendPair(f.s)
	f.loseFile(f.last)
	f.heal()
	f.requireLeases()
	awaitRoute(second)
	// This is a known limit, which needs three faults at once. The cluster takes the wipe for a release by the first client, so it lists no conflict
	// between the two clients. The first client's next renewal gives the route back to that client.
	f.await(f.s, "the loss is named", func() (netip.Addr, bool) {
		out, err := f.relay.TryRun(f.Nodes[0].Binary, "sources", f.clusterFlag())
		return u.address, err == nil && strings.Contains(out, "no longer lists 1 lease")
	})

	historyPause(t.Context(), 2*time.Second)
	request(stepRenew, u.client, f.first)
	awaitRoute(u.client)
}

func startFixedHistory(t *testing.T, site string) *fixedHistory {
	f := &fixedHistory{proofHistory: newProofHistory(newProofLab(t))}
	f.s = f.site(site, 64, time.Hour)
	f.first, f.last = f.s.servers[0], f.s.servers[len(f.s.servers)-1]
	f.heal()
	f.startAsking()
	return f
}

// leaseAt gets a lease from a server, and asks for it at once. It tries new clients, because a server that balances load serves only some.
func (f *fixedHistory) leaseAt(v *proofServer) (u tenure) {
	f.await(f.s, v.host.Name+" gives a lease", func() (address netip.Addr, uses bool) {
		f.clients++
		address = f.book.acquire(f.s.nameClient(f.clients), v)
		u, uses = f.book.findTenure(f.s.nameClient(f.clients))
		return address, uses
	})
	f.askForLeases()
	return u
}

// leaseAtAll gets a lease that every server has written, and the cluster has read.
func (f *fixedHistory) leaseAtAll() tenure {
	for range 5 {
		u := f.leaseAt(f.first)
		has := func() (netip.Addr, bool) {
			return u.address, len(f.judge.listLeases(f.s)[u.address]) == len(f.s.servers)
		}
		if f.s.program == "dhcpd" { // it tells its partner later
			f.await(f.s, "every server has the lease", has)
		}
		if _, ok := has(); ok {
			f.requireLeases()
			return u
		}
		f.awaitContact(f.s) // on a slow machine a Kea may take its partner for dead
	}
	f.t.Fatal("no lease is in the files of all servers")
	return tenure{}
}

// askForLeases asks for each lease of the servers, and stops the test after a wrong answer.
func (f *fixedHistory) askForLeases() {
	var answers []proofQuery
	for address, claims := range f.judge.listLeases(f.s) {
		if address.Is4() {
			answers = append(answers, f.asker.byAddress(f.Nodes[0], address), f.asker.byMAC(f.Nodes[1], claims[0].client))
		}
	}
	dropped := time.Now().Add(udp.DefaultHold)
	for _, answer := range answers {
		answerWithin(answer, time.Until(dropped))
	}
	if f.s.ipv6 {
		f.routers[f.s].fetchPrefixes(f.t.Context())
	}
	if f.t.Failed() {
		f.t.FailNow()
	}
}

func (f *fixedHistory) requireLeases() {
	f.awaitProof(f.s)
	f.askForLeases()
	f.awaitLeases(f.s)
}

// awaitEnd waits until no server has a lease, and then until the cluster says so. On a slow machine a Kea pair may lose contact, so that
// one server misses a release or fetches a deleted lease again. Then an operator helps.
func (f *fixedHistory) awaitEnd(u tenure) {
	begin := time.Now()
	f.await(f.s, "no server has the lease", func() (netip.Addr, bool) {
		claims := f.judge.listLeases(f.s)[u.address]
		if claims != nil && f.s.program == "kea" && time.Since(begin) > 10*time.Second {
			_ = f.deleteLease(claims[0].server, u.address) // the file shows the result
		}
		return u.address, claims == nil
	})
	if !f.s.ipv6 {
		f.awaitAnswer(f.Nodes[0], f.s, u.address, answerUnassigned)
		return
	}
	f.await(f.s, "the route has ended", func() (netip.Addr, bool) { return u.address, f.routers[f.s].copyRoutes()[u.address].client != u.client })
}

func (f *fixedHistory) releaseAndReturn() {
	returns, leaves := f.leaseAt(f.first), f.leaseAtAll()
	f.book.release(returns)
	f.newLease(f.s, returns.client)
	f.askForLeases()
	f.book.release(leaves)
	f.awaitEnd(leaves)
}

// leaseWithoutAgent: the partner's agent must not answer for the absent one, though the pair works.
func (f *fixedHistory) leaseWithoutAgent() {
	f.stopAgent(f.first)
	f.leaseAt(f.first)
	if !f.s.ipv6 {
		if got := answerWithin(f.asker.byAddress(f.Nodes[0], f.s.free), udp.DefaultHold); got != answerNone {
			f.t.Fatalf("%s for a free address, though nobody has looked at %s", got, f.first.host.Name)
		}
	}
}

// deleteAtOneServer: a lease stays until the last server has deleted it, in either order.
func (f *fixedHistory) deleteAtOneServer() {
	servers := slices.Clone(f.s.servers)
	for range servers {
		u := f.leaseAtAll()
		for _, v := range servers {
			errtest.Must(f.t, f.deleteLease(v, u.address))
			f.requireLeases()
		}
		f.awaitEnd(u)
		slices.Reverse(servers)
	}
	errtest.Must(f.t, f.wipeLeases(f.last))
	f.requireLeases()
	f.leaseAtAll()
}

// deleteWithoutPartnersAgent: the partner may have a copy that nobody has reported.
func (f *fixedHistory) deleteWithoutPartnersAgent() {
	f.stopAgent(f.last)
	u := f.leaseAt(f.first)
	f.awaitLeases(f.s)
	if f.s.ipv6 {
		historyPause(f.t.Context(), 3*time.Second) // the cluster misses an agent after two seconds of its clock
	}
	errtest.Must(f.t, f.deleteLease(f.first, u.address))
	f.leaseAt(f.first) // it reaches the cluster after the deletion
	if f.s.ipv6 {      // DHCPv4 may be silent
		f.awaitLeases(f.s)
	}
}

// maintainServer: the partner's agent answers alone, and only until the server is back.
func (f *fixedHistory) maintainServer() {
	f.beginMaintenance(f.first)
	f.leaseAt(f.last)
	f.requireLeases()
	f.heal()
	f.leaseWithoutAgent()
}

func (f *fixedHistory) releaseDuringCut() {
	u := f.leaseAtAll()
	f.freezeAgent(f.first)
	f.cutPair(f.s)
	f.book.release(u)
	f.leaseAt(f.first)
	f.leaseAt(f.last)
	f.bringAgentBack(f.first)
	f.requireLeases()
}
