package simtest

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/internal/notready"
)

// survey is what one node says about everything.
type survey struct {
	readiness string // "ready", the kinds of reason, or "down"
	endings   [2]ending
	tallies   [2]tally
	udp       [2]string // about a lease in use
	free      string    // about a free IPv4 address
}

func (s survey) String() string {
	if s.readiness == "down" {
		return s.readiness
	}
	var bulk [2]string
	for i, e := range s.endings {
		if bulk[i] = string(e); e != none {
			bulk[i] += " " + s.tallies[i].String()
		}
	}
	return fmt.Sprintf("%s | IPv6 %s, UDP %s | IPv4 %s, UDP %s, free address %s", s.readiness, bulk[0], s.udp[0], bulk[1], s.udp[1], s.free)
}

func (s survey) isPerfect() bool {
	return s.readiness == "ready" && s.endings == [2]ending{complete, complete} && s.tallies[0].isExact() && s.tallies[1].isExact() &&
		s.udp == [2]string{"lease", "lease"} && s.free == "no"
}

// describeUDP says in a word what a query over UDP has got.
func describeUDP(a *answer) string {
	switch {
	case a.ending == none:
		return "silence"
	case len(a.leases) == 0:
		return "no"
	}
	return "lease"
}

// askReadiness asks /readyz. It leaves out the reasons that come and go from second to second.
func (w *world) askReadiness(n *node) string {
	body, err := w.get(n, "/readyz")
	if err != nil {
		return "down"
	}
	reasons, _ := notready.ParseLine(strings.TrimSpace(body))
	if len(reasons) == 0 {
		return "ready"
	}
	kinds := []string{"not ready"}
	for _, r := range reasons {
		kind := notready.KindOf(r)
		flickers := kind == notready.Isolated && w.network.losesLargePackets() // a connection works until it carries one
		if kind != notready.NoLeader && !flickers {
			kinds = append(kinds, string(kind))
		}
	}
	return strings.Join(kinds, ", ")
}

// survey asks a node for all leases, and over UDP for the oldest lease in use of each family.
func (w *world) survey(n *node) (s survey) {
	if s.readiness = w.askReadiness(n); s.readiness == "down" {
		return s
	}
	var links []*link
	oldest := [2]netip.Addr{netip.IPv6Loopback(), addressIPv4(poolSize)}
	w.with(func() {
		links = slices.Clone(w.links)
		for i, p := range w.pairs {
			if all := p.customers(); len(all) > 0 {
				oldest[i] = slices.MinFunc(all, func(a, b *lease) int { return a.client - b.client }).address
			}
		}
	})
	prefixes := map[netip.Addr]holder{}
	s.endings[0] = complete
	for _, on := range links {
		a := w.judge(w.askBulk6(on.requestor, n, on))
		if maps.Copy(prefixes, a.leases); a.ending != complete {
			s.endings[0] = a.ending
		}
	}
	w.with(func() { s.tallies[0] = w.pairs[0].tally(prefixes, nil) })
	a := w.judge(w.askBulk4(w.operator, n))
	w.with(func() { s.endings[1], s.tallies[1] = a.ending, w.pairs[1].tally(a.leases, nil) })
	s.udp = [2]string{describeUDP(w.judge(w.askUDP6(w.operator, n, oldest[0]))), describeUDP(w.judge(w.askUDP4(w.operator, n, oldest[1])))}
	s.free = describeUDP(w.askUDP4(w.operator, n, addressIPv4(poolSize)))
	return s
}

// showAnswers asks the nodes at the same time. Nodes that say the same share a line.
func (w *world) showAnswers(nodes []*node) (lines []string) {
	said := make([]string, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() { said[i] = w.survey(n).String() })
	}
	asking.Wait()
	for i, text := range said {
		if slices.Index(said, text) < i {
			continue
		}
		var names []string
		for j, n := range nodes {
			if said[j] == text {
				names = append(names, n.name)
			}
		}
		lines = append(lines, strings.Join(names, " ")+": "+text)
	}
	return lines
}

func (w *world) tallyRouter() (routes, subscriber tally) {
	w.with(func() {
		r := w.router
		routes, subscriber = w.pairs[0].tally(r.routes.table, nil), w.pairs[0].tally(r.subscriber.table, r.subscriber.link)
	})
	return routes, subscriber
}

func (w *world) showRouter() []string {
	routes, subscriber := w.tallyRouter()
	text := fmt.Sprint("routes ", routes)
	w.with(func() {
		if w.router.subscriber.process != nil {
			text += fmt.Sprint(", subscriber ", subscriber)
		}
	})
	return []string{text}
}

// calm waits until every node and the router have exactly the leases in use. All faults must have been mended before the call. The wait can be long:
// an unused lease that a server still has, or has lost, may stay in the cluster for one lifetime after it expires (docs/lease-ends.md).
func (w *world) calm() {
	var doubt time.Duration
	w.with(func() { w.churn, w.unicast, doubt = false, false, w.pairs[1].longestLease() })
	pause(w.ctx, takeOver)
	w.changeCustomers("join", 1) // a long outage of the servers may have left none
	pause(w.ctx, 2*failover)     // so that the judges demand all that the servers have, before it is renewed
	for limit := time.Now().Add(w.settings.lifetime + doubt + routesPoll); !w.hasFailed(); pause(w.ctx, 7*time.Second) {
		wrong, lacksCustomers := "", false
		w.with(func() {
			if slices.ContainsFunc(w.nodes[:], func(n *node) bool { return n.isNew }) {
				wrong = "a new node has no vote"
			}
			lacksCustomers = slices.ContainsFunc(w.pairs[:], func(p *pair) bool { return len(p.customers()) == 0 })
		})
		if lacksCustomers { // a pair of dhcpd gives no lease while it recovers
			w.changeCustomers("join", 1)
			pause(w.ctx, 2*failover)
		}
		for _, n := range w.nodes {
			if s := w.survey(n); !s.isPerfect() {
				wrong = fmt.Sprintf("%s: %v", n.name, s)
			}
		}
		if routes, subscriber := w.tallyRouter(); wrong == "" && (!routes.isExact() || !subscriber.isExact()) {
			wrong = w.showRouter()[0]
		}
		if wrong == "" {
			return
		}
		if time.Now().After(limit) {
			w.with(func() { w.convict("no calm", "long after the last fault: %s", wrong) })
		}
	}
}

// routesPoll is how often `leasehold routes` asks while it keeps routes that no server knows: the default of poll_interval.
const routesPoll = 5 * time.Minute

// tally says how a table differs from the leases in use.
type tally struct{ inUse, right, moved, ended int }

func (t tally) isExact() bool { return t.right == t.inUse && t.ended == 0 }

func (t tally) String() string {
	text := fmt.Sprintf("%d of %d", t.right, t.inUse)
	if t.moved > 0 {
		text += fmt.Sprintf(" (%d at a former port)", t.moved)
	}
	if t.ended > 0 {
		text += fmt.Sprintf(" (%d ended)", t.ended)
	}
	return text
}

// tally compares a table with the leases in use on a link, or on all if on is nil.
func (p *pair) tally(leases map[netip.Addr]holder, on *link) (t tally) {
	for _, l := range p.leases {
		if !l.inUse() || on != nil && on != l.link {
			continue
		}
		t.inUse++
		switch h := leases[l.address]; {
		case h.client != l.client:
		case h.port == l.port || (h.port == 0 && !p.isKea()):
			t.right++
		default:
			t.moved++
		}
	}
	t.ended = len(leases) - t.right - t.moved
	for address, h := range leases {
		if l := p.find(address, h.client); l != nil && !l.inUse() && p.hasInFuture(l) {
			t.ended--
		}
	}
	return t
}
