package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

const (
	readyPatience   = 45 * time.Second
	morningPatience = 4 * time.Minute
	newLeasePace    = 100 * time.Millisecond
	routerRetry     = time.Second     // the mean pause of a router that has no complete answer yet
	routerRest      = 5 * time.Second // and of one that has: it asks on, so that all of the morning is sampled
)

// morningTurn is one morning. Its instants count from the start of the processes.
type morningTurn struct {
	*morningSite
	begin           time.Time
	ready, resynced time.Duration // the first node; the last agent
	leased          []time.Duration
	answers         [morningRouters][]routerAnswer
}

// routerAnswer is the result of one query of a router.
type routerAnswer struct {
	asked, began, ended time.Duration
	given               bool  // whether any node sent leases or a status
	err                 error // why it is not complete
}

// measureMorning starts everything, and ends it when all agents have resynced and all routers are served.
func (s *morningSite) measureMorning(b *testing.B) (_ *morningTurn, ready bool) {
	t := &morningTurn{morningSite: s, begin: time.Now()}
	defer func() { errtest.Must(b, s.killNodes()) }()
	for _, n := range s.cluster.Nodes {
		errtest.Must(b, n.Start())
	}
	defer s.startAgents(b)()
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithTimeoutCause(s.ctx, morningPatience, errTooLate)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	resyncing, resynced := context.WithCancel(ctx)
	defer resynced()
	for router := range morningRouters {
		group.Go(func() error { return t.runRouter(ctx, resyncing, router) })
	}
	readyNodes := make(chan *localcluster.Node, benchNodes)
	for _, n := range s.cluster.Nodes {
		watching.Go(func() {
			if n.AwaitReady(ctx) == nil {
				readyNodes <- n
			}
		})
	}
	select {
	case <-readyNodes:
		t.ready = time.Since(t.begin)
	case <-time.After(readyPatience):
		cancel()
		_ = group.Wait() // the routers only say that they were not served
		return nil, false
	}
	group.Go(func() error {
		defer resynced()
		err := t.awaitResyncs(ctx)
		t.resynced = time.Since(t.begin)
		return err
	})
	select {
	case n := <-readyNodes: // the second is mostly a follower, which hears of leases later
		group.Go(func() error { return t.followNewLeases(ctx, resyncing, n) })
	case <-ctx.Done():
		b.Error("only one node became ready")
	}
	errtest.Must(b, group.Wait())
	return t, true
}

// runRouter asks until it has had a complete answer, and the resyncs are over.
func (t *morningTurn) runRouter(ctx, resyncing context.Context, router int) error {
	for served := false; ; {
		a := t.ask(ctx, router)
		t.answers[router] = append(t.answers[router], a)
		served = served || a.err == nil
		if served && wait(resyncing, rand.N(2*routerRest)) != nil {
			return nil
		}
		if !served && wait(ctx, routerRetry/2+rand.N(routerRetry)) != nil {
			return fmt.Errorf("router %d got no complete answer: %w", router, a.err)
		}
	}
}

// ask takes the answer of the first node that gives any: leases or a status.
func (t *morningTurn) ask(ctx context.Context, router int) routerAnswer {
	a, clients := routerAnswer{asked: time.Since(t.begin)}, 0
	query := requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: t.source.Relay(router).ID}
	for _, node := range rotate(t.cluster.Leasequery(), router) {
		a.err = requestor.QueryAny(ctx, []string{node}, requestor.Config{ClientID: requestorID(), Rounds: 1, Stream: true}, query, func(*requestor.Client) error {
			if clients++; clients == 1 {
				a.began = time.Since(t.begin)
			}
			return nil
		})
		if _, hasStatus := errors.AsType[*requestor.StatusError](a.err); a.err == nil || hasStatus || clients > 0 {
			a.given = true
			break
		}
	}
	a.ended = time.Since(t.begin)
	if clients == 0 {
		a.began = a.ended
	}
	if want := t.source.Clients() / morningRouters; a.err == nil && clients != want {
		a.err = fmt.Errorf("success with %d of %d clients", clients, want)
	}
	return a
}

// followNewLeases lets the last server give leases while the others resync, and records how long each takes to a subscriber at the node.
func (t *morningTurn) followNewLeases(ctx, resyncing context.Context, n *localcluster.Node) error {
	file, err := os.OpenFile(t.leaseFile(morningServers), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	relay := t.source.Relay(morningRouters)
	f := &follower{server: n.LeasequeryTCP, relay: relay.ID, begin: t.begin, want: int(morningPatience / newLeasePace)}
	f.reserve(f.want * followBatch)
	group, ctx := errgroup.WithContext(ctx)
	subscribing, subscribed := context.WithCancel(ctx)
	group.Go(func() error {
		for {
			if err := f.follow(ctx, subscribed); err == nil || wait(ctx, newLeasePace) != nil { // a node that is behind refuses
				return err
			}
		}
	})
	<-subscribing.Done()
	var given []time.Duration
	group.Go(func() error {
		for i := range f.want { // after the resyncs the rest comes at once, unmeasured, and ends the subscriber
			if i == 0 || wait(resyncing, newLeasePace) == nil {
				given = append(given, time.Since(t.begin))
			}
			c := t.source.Client(t.source.Clients() + i)
			c.DUID = followedDUID(0, i, 0)
			var lines bytes.Buffer
			if err := writeKeaClient(&lines, c, relay, dayValid, time.Now().Unix()+dayValid); err != nil {
				return err
			}
			if _, err := lines.WriteTo(file); err != nil {
				return err
			}
		}
		return nil
	})
	err = group.Wait()
	for _, a := range f.arrivals {
		if int(a.batch) < len(given) {
			t.leased = append(t.leased, a.at-given[a.batch])
		}
	}
	return err
}

// sinceReady returns the answers that began after the first node was ready. A router that began too early, and found all doors closed, has none.
func (t *morningTurn) sinceReady() []routerAnswer {
	return slices.DeleteFunc(slices.Concat(t.answers[:]...), func(a routerAnswer) bool { return a.began < t.ready || (!a.given && a.asked < t.ready) })
}

func (t *morningTurn) rows() []Row {
	var served time.Duration
	for _, answers := range t.answers {
		first := slices.IndexFunc(answers, func(a routerAnswer) bool { return a.err == nil })
		served = max(served, answers[first].ended)
	}
	var incomplete float64
	var waited, waitedLater []time.Duration
	holdEnd := t.ready + cluster.DefaultConfig().ReadHold // until then, answers wait on purpose for what the agents have kept
	for _, a := range t.sinceReady() {
		waited = append(waited, a.began-max(a.asked, t.ready))
		if a.asked >= holdEnd {
			waitedLater = append(waitedLater, a.began-a.asked)
		}
		if a.err != nil {
			incomplete++
		}
	}
	p99 := func(took []time.Duration) float64 {
		if len(took) == 0 {
			return 0
		}
		return ms(percentile(slices.Sorted(slices.Values(took)), 99))
	}
	return []Row{
		{Key: "first-ready-s", Value: t.ready.Seconds()},
		{Key: "last-router-s", Value: served.Seconds()},
		{Key: "last-resync-s", Value: t.resynced.Seconds()},
		{Key: "answers", Value: float64(len(waited))},
		{Key: "incomplete", Value: incomplete},
		{Key: "answer-p99-ms", Value: p99(waited)},
		{Key: "answer-after-hold-p99-ms", Value: p99(waitedLater)},
		{Key: "lease-p99-ms", Value: p99(t.leased)},
	}
}

// String gives the figures, and an example of what was not complete.
func (t *morningTurn) String() string {
	var parts []string
	for _, r := range t.rows() {
		parts = append(parts, formatNumber(r.Value)+" "+r.Key)
	}
	answers := t.sinceReady()
	if i := slices.IndexFunc(answers, func(a routerAnswer) bool { return a.err != nil }); i >= 0 {
		parts = append(parts, fmt.Sprintf("after %.1f s: %v", answers[i].ended.Seconds(), answers[i].err))
	}
	return strings.Join(parts, ", ")
}
