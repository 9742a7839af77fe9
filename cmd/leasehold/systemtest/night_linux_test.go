package systemtest

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	nightLifetime = 20 * time.Second
	nightClients  = 17 // of each family; odd, so that new clients come to both sites in turn

	east, west = 0, 1    // the sites; east has node1 and node2
	nightLines = "lines" // between the sites
)

// night is two sites that lose their power or their lines. Each has a router, and for each family one Kea of a pair, with its agent.
type night struct {
	*proofHistory
	ipv6, ipv4 *proofSite
	hosts      [2][]*netlab.Host
	parts      map[string]nightPart
	routers    [2]*nightRouter

	// Guarded by mu.
	since map[string]time.Time                 // of the parts that run, and of the lines while they work
	had   map[*nsNode]map[nightLease]time.Time // when a lease was first seen in a node's state
	ends  map[answerEnd]int
}

// nightPart is what returns by itself after a power cut.
type nightPart struct {
	site        int
	start, stop func()
}

func siteName(site int) string { return []string{"east", "west"}[site] }

// TestRandomNights lets sites lose power or their lines, while clients renew. The parts return in random order, or not before the morning.
// A router that can reach a running node for a minute must get every prefix in use that this node had. No answer may be wrongly complete, and
// no "no" wrong. In the morning all nodes must have the same state, and doctor must name the routers that have to ask again.
//
// LEASEHOLD_SOAK says for how long. A seed repeats the choices, but not the timing of the processes.
func TestRandomNights(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it needs minutes to find anything; the simulation has its plain cases")
	n := startNight(t)
	for begin, span := time.Now(), clustertest.SoakFor(t, 5*time.Minute); time.Since(begin) < span; {
		for range 1 + n.random.IntN(2) {
			n.playOutage()
		}
		n.playMorning()
	}
}

func startNight(t *testing.T) *night {
	n := &night{proofHistory: newProofHistory(newProofLab(t)), parts: map[string]nightPart{}, since: map[string]time.Time{},
		had: map[*nsNode]map[nightLease]time.Time{}, ends: map[answerEnd]int{}}
	t.Cleanup(func() { t.Logf("bulk answers of DHCPv6: %v\nanswers of DHCPv4: %v", n.ends, n.asker.counts()) })
	n.ipv6, n.ipv4 = n.site("kea6pair", 1024, nightLifetime), n.site("keapair", 256, nightLifetime)
	n.parts[nightLines] = nightPart{site: -1, start: n.Lab.Heal}
	for site := range n.routers {
		name, six, four := siteName(site), n.ipv6.servers[site], n.ipv4.servers[site]
		n.routers[site] = n.addRouter(site)
		n.hosts[site] = []*netlab.Host{n.routers[site].host, six.host, four.host}
		n.parts["kea "+name] = nightPart{site, func() { six.start(t); four.start(t) }, func() { six.server.KillGroup(); four.server.KillGroup() }}
		n.parts["agents "+name] = nightPart{site, func() { six.startAgent(t); four.startAgent(t) }, func() { six.agent.Kill(); four.agent.Kill() }}
	}
	for i, node := range n.Nodes {
		n.hosts[i/2], n.had[node] = append(n.hosts[i/2], node.Host), map[nightLease]time.Time{}
		// A machine without power resets no connection.
		n.parts[node.Name] = nightPart{i / 2, func() { node.Host.LinkUp(); node.Start() }, func() { node.Host.LinkDown(); node.Kill() }}
	}
	for name := range n.parts {
		n.since[name] = time.Now()
	}
	n.heal()
	for _, s := range n.sites {
		n.startWork(func(ctx context.Context) { n.renewClients(ctx, s) })
	}
	n.startJudging()
	n.await(n.ipv6, "every node has the clients", func() (netip.Addr, bool) {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.ipv6.link, !slices.ContainsFunc(n.Nodes, func(node *nsNode) bool { return len(n.had[node]) < nightClients })
	})
	return n
}

// renewClients lets the clients of both sites renew at the servers that they reach. One client of each round is new, so that old knowledge is
// never complete. None returns after its lease has run out, so a nightLease has no gap.
func (n *night) renewClients(ctx context.Context, s *proofSite) {
	var clients [nightClients]uint32
	for turn := 0; historyPause(ctx, 100*time.Millisecond); turn++ {
		client := &clients[turn%nightClients]
		u, uses := n.book.findTenure(*client)
		if !uses || turn%nightClients == 0 {
			*client, uses = s.nameClient(turn), false
		}
		servers := s.servers
		if !n.worksSince(time.Now(), nightLines) {
			servers = servers[*client%2:][:1]
		}
		if uses {
			n.book.request(stepRenew, *client, u.address, servers...)
		} else {
			u.address = n.book.acquire(*client, servers...)
		}
		if n.judge.readFiles(s); u.address.Is4() {
			for _, node := range n.Nodes {
				n.asker.byAddress(node, u.address)
				n.asker.byMAC(node, *client)
			}
		}
	}
}

// worksSince reports whether all the parts have worked from a time until now.
func (n *night) worksSince(from time.Time, parts ...string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !slices.ContainsFunc(parts, func(name string) bool { return n.since[name].IsZero() || n.since[name].After(from) })
}

// hasAgentSince reports whether the lines, and the servers and agents of one site, have worked from a time until now.
func (n *night) hasAgentSince(from time.Time) bool {
	return slices.ContainsFunc([]string{siteName(east), siteName(west)}, func(site string) bool {
		return n.worksSince(from, "kea "+site, "agents "+site, nightLines)
	})
}

func (n *night) setSince(part string, since time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.since[part] = since
}

func (n *night) listParts() []string { return slices.Sorted(maps.Keys(n.parts)) }

func (n *night) cutPower(site int) {
	n.note("power lost", siteName(site))
	n.routers[site].stop()
	for _, name := range n.listParts() {
		if p := n.parts[name]; p.site == site {
			n.setSince(name, time.Time{})
			p.stop()
		}
	}
}

func (n *night) cutLines() {
	n.note("cut", nightLines)
	n.setSince(nightLines, time.Time{})
	n.Lab.Partition(n.hosts[:]...)
}

func (n *night) bringBack(parts ...string) {
	for _, name := range parts {
		if !n.worksSince(time.Now(), name) {
			n.note("back", name)
			n.parts[name].start()
			n.setSince(name, time.Now())
		}
	}
}

func (n *night) outlastLeases() { historyPause(n.t.Context(), nightLifetime) }

func (n *night) playOutage() {
	var returns []func()
	lost := 1 + n.random.IntN(7) // a bit for each site, and one for the lines
	if lost&4 != 0 {
		n.cutLines()
	}
	for site, r := range n.routers {
		if lost&(1<<site) != 0 {
			n.cutPower(site)
		}
		returns = append(returns, func() { r.restart(n.chooseNode(site)) })
	}
	for _, name := range n.listParts() {
		if !n.worksSince(time.Now(), name) && n.random.IntN(3) > 0 {
			returns = append(returns, func() { n.bringBack(name) })
		}
	}
	returns = append(returns, n.outlastLeases)
	for _, i := range n.random.Perm(len(returns)) {
		historyPause(n.t.Context(), time.Duration(n.random.Int64N(int64(4*time.Second))))
		returns[i]()
	}
}

// chooseNode returns a node that a site reaches, as a virtual address does. Without any it returns one that may come back.
func (n *night) chooseNode(site int) (node *nsNode) {
	for _, i := range n.random.Perm(len(n.Nodes)) {
		if node = n.Nodes[i]; n.reachesSince(time.Now(), site, node) {
			break
		}
	}
	return node
}

func (n *night) reachesSince(from time.Time, site int, node *nsNode) bool {
	return n.worksSince(from, node.Name) && (n.parts[node.Name].site == site || n.worksSince(from, nightLines))
}

// playMorning waits for the routers, mends everything, and does what doctor says.
func (n *night) playMorning() {
	for _, r := range n.routers {
		r.asking.Wait()
	}
	n.bringBack(n.listParts()...)
	n.heal()
	n.await(n.ipv6, "all nodes have the same state", func() (netip.Addr, bool) {
		status, _ := n.Nodes[0].Admin(n.t).Status(n.t.Context(), &adminv1.StatusRequest{StateHash: true}) // no nodes after an error
		nodes := status.GetNodes()
		return n.ipv6.link, len(nodes) == len(n.Nodes) && !slices.ContainsFunc(nodes, func(s *adminv1.NodeStatus) bool {
			return s.GetStateHash() == "" || s.GetStateHash() != nodes[0].GetStateHash()
		})
	})
	for site, r := range n.routers {
		r.awaitFinding()
		r.restart(n.chooseNode(site))
		r.asking.Wait()
		r.awaitFinding()
	}
}
