package systemtest

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// upgradedPair is a run of TestMaintenanceOfAnUpgradedPair.
type upgradedPair struct {
	*proofHistory
	s       *proofSite
	router  *proofRouter
	clients []uint32 // those who use their prefixes
	stop    func()   // ends their renewals
	came    int
}

// TestMaintenanceOfAnUpgradedPair upgrades the nodes and the agents of a Kea DHCPv6 pair from the last release. Then each server in turn is down for
// three lease times. A subscribed relay counts the lifetimes of its prefixes down. The relay must never lose a prefix that is in use. It must drop the
// prefixes of the clients that leave while a server is down.
func TestMaintenanceOfAnUpgradedPair(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it takes three minutes")
	t.Parallel()
	p := &upgradedPair{proofHistory: newProofHistory(newProofLabOf(t, formerBinary(t, lastRelease))), stop: func() {}}
	p.s = p.site("kea6pair", 64, 20*time.Second)
	p.heal()
	p.startAsking()
	p.router = p.routers[p.s]
	p.addClients(12)
	a, b := p.s.servers[0], p.s.servers[1]
	p.awaitAgents(a.name, b.name)

	for _, n := range p.Nodes {
		p.note("node upgraded", n.Name)
		n.Stop(proofPatience)
		n.Binary = clitest.Binary(t)
		p.startNodes()
	}
	for _, v := range p.s.servers {
		p.stopAgent(v)
		v.binary = clitest.Binary(t)
		p.heal()
	}
	p.awaitAgents(a.name, b.name)
	p.requireRoutes()

	var left []tenure
	for i, v := range p.s.servers {
		p.beginMaintenance(v)
		back := time.Now().Add(3 * p.s.lifetime)
		p.addClients(2) // the partner serves when they have their prefixes
		left = append(left, p.removeClients(p.s.servers[1-i])...)
		historyPause(t.Context(), time.Until(back))
		p.requireRoutes(left...)
		p.heal()
		p.awaitAgents(a.name, b.name)
		p.requireRoutes(left...)
	}
	historyPause(t.Context(), p.s.lifetime) // a route that is no longer renewed would run out
	p.requireRoutes(left...)
}

// awaitAgents waits until `leasehold sources` shows these agents as connected, and no other.
func (p *upgradedPair) awaitAgents(names ...string) {
	p.await(p.s, "the agents are "+names[0]+" and "+names[1], func() (netip.Addr, bool) {
		agents := p.showSource(p.s).Agents
		return p.s.link, len(agents) == len(names) && !slices.ContainsFunc(agents, func(a shownAgent) bool { return !a.Connected || !slices.Contains(names, a.Instance) })
	})
}

// startRenewals lets each client renew after a quarter of its lifetime. The site's relay is busy with that until stop is called.
func (p *upgradedPair) startRenewals() {
	p.stop = p.startWork(func(ctx context.Context) {
		for i := 0; historyPause(ctx, 20*time.Millisecond); i++ {
			if u, uses := p.book.findTenure(p.clients[i%len(p.clients)]); uses && time.Until(u.until) < p.s.lifetime*3/4 {
				p.book.request(stepRenew, u.client, u.address, p.s.servers...)
			}
		}
	})
}

func (p *upgradedPair) addClients(n int) {
	p.stop()
	for range n {
		p.came++
		p.clients = append(p.clients, p.s.nameClient(p.came))
		p.newLease(p.s, p.s.nameClient(p.came))
	}
	p.startRenewals()
	p.awaitLeases(p.s)
}

// removeClients lets two of the oldest clients leave: one with a release, and one without a word.
func (p *upgradedPair) removeClients(serving *proofServer) []tenure {
	p.requireRoutes()
	p.stop()
	releases, _ := p.book.findTenure(p.clients[0])
	silent, _ := p.book.findTenure(p.clients[1])
	p.clients, releases.server = p.clients[2:], serving
	p.await(p.s, "the server answers a release", func() (netip.Addr, bool) { return releases.address, p.book.release(releases) })
	p.startRenewals()
	p.awaitProof(p.s)
	if p.router.fetchPrefixes(p.t.Context())[releases.address] == releases.client {
		p.t.Errorf("the cluster keeps %v after its release:\n%s", releases.address, p.judge.tellStory(p.s, releases.address))
	}
	return []tenure{releases, silent}
}

// requireRoutes requires that each client has had its route all the time, and that those who left have lost theirs, once and for all.
func (p *upgradedPair) requireRoutes(left ...tenure) {
	p.t.Helper()
	routes := p.router.copyRoutes()
	for _, client := range p.clients {
		u, uses := p.book.findTenure(client)
		if route := routes[u.address]; !uses || route.client != client || time.Now().After(route.until) || p.router.countLosses(client) > 0 {
			p.t.Fatalf("client %08x has lost the route to %v (still in use: %t):\n%s", client, u.address, uses, p.judge.tellStory(p.s, u.address))
		}
	}
	for _, u := range left {
		if losses := p.router.countLosses(u.client); routes[u.address].client == u.client || losses != 1 {
			p.t.Fatalf("client %08x has left, and the route to %v was lost %d times:\n%s", u.client, u.address, losses, p.judge.tellStory(p.s, u.address))
		}
	}
}
