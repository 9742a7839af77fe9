package systemtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// What a router tries after its start, before it gives up.
const (
	routerAttempts = 6
	routerPatience = 10 * time.Second
)

// nightRouter asks one node for the prefixes when it starts. So no other node can make up for that one.
type nightRouter struct {
	night  *night
	site   int
	host   *netlab.Host
	asking sync.WaitGroup
	stop   func()
	last   nightAnswer // of the last attempt that reached a node; read it only after asking
	whole  time.Time   // of its last complete answer
}

func (n *night) addRouter(site int) *nightRouter {
	r := &nightRouter{night: n, site: site, host: n.Lab.Host(siteName(site)), stop: func() {}}
	n.relay.Run(clitest.Binary(n.t), "relays", "add", r.host.Name, r.host.Addr.String(), n.clusterFlag(), "--timeout=1m")
	return r
}

func (r *nightRouter) restart(node *nsNode) {
	n := r.night
	r.stop()
	n.note("router asks "+node.Name, r.host.Name)
	r.asking.Add(1)
	r.stop = n.startWork(func(ctx context.Context) {
		defer r.asking.Done()
		begin := time.Now()
		for range routerAttempts {
			a := r.attempt(ctx, node)
			// The first partial answer must already have all that is due. But while an agent works, "no agent watches" must end in time.
			mustEnd := errors.Is(a.err, requestor.ErrUnwatched) && n.hasAgentSince(begin)
			isAnswered := a.end == endComplete || a.end == endPartial && !mustEnd
			if isAnswered || !historyPause(ctx, routerPatience-time.Since(a.sent)) {
				return
			}
		}
		if n.reachesSince(begin, r.site, node) {
			n.t.Error(stampEvent("WRONG: router %s has given up, although it could reach %s all the time", r.host.Name, node.Name))
		}
	})
}

func (r *nightRouter) attempt(ctx context.Context, node *nsNode) nightAnswer {
	a := r.night.askPrefixes(ctx, r.host, node)
	r.night.t.Log(stampEvent("router %s: %s, %d prefixes, of which %d were due: %v", r.host.Name, a.end, len(a.leases), a.due, a.err))
	if a.end != endUnreached {
		r.last = a
	}
	if a.end == endComplete {
		r.whole = time.Now()
	}
	return a
}

// awaitFinding waits until doctor names the router if it must ask again, and only then.
func (r *nightRouter) awaitFinding() {
	n, a := r.night, r.last
	if a.node == nil || a.end == endBroken || !n.worksSince(a.sent, a.node.Name) { // a node that loses power forgets its answers, and its newest refusals
		return
	}
	want := a.end != endComplete
	if want && a.sent.Sub(r.whole) < 5*time.Second { // to doctor, that is one query to two nodes
		return
	}
	n.await(n.ipv6, fmt.Sprintf("it is %t that doctor names router %s", want, r.host.Name), func() (netip.Addr, bool) {
		out, err := n.relay.TryRun(clitest.Binary(n.t), "doctor", "--json", n.clusterFlag())
		named, examined := false, err == nil
		for line := range strings.Lines(out) {
			var f diagnose.Object
			if json.Unmarshal([]byte(line), &f) != nil { // standard error
				continue
			}
			if f.ID == diagnose.NoQuorum || f.ID == "cluster-unreachable" {
				return n.ipv6.link, false
			}
			named, examined = named || f.ID == diagnose.RelayCutOff && f.Subject == r.host.Name, true
		}
		return n.ipv6.link, examined && named == want
	})
}
