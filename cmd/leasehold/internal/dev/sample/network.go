package sample

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// MaxConnections is how many connections the relays may have at one node: each has a subscription, its recovery, and a bulk query.
const MaxConnections = 3 * relayCount

const relayCount = 5

// Lease is an address that a client of the sample always has.
const Lease = "2001:db8:1000::1001"

// Network is the clients, DHCP servers and relays of the sample. Make one with New.
type Network struct {
	cluster *localcluster.Cluster
	out     io.Writer
	servers []*server
	relays  []*relay // only the relays whose source address exists on this machine
	ready   chan struct{}
}

// New makes the network of a cluster that has localcluster.Config.ManyRelays and IPv4. It starts nothing. A relay that gives up is reported to out.
func New(cluster *localcluster.Cluster, out io.Writer) *Network {
	a, b := []*server{{name: "kea-a"}, {name: "kea-a-ipv4", ipv4: true}}, []*server{{name: "kea-b"}, {name: "kea-b-ipv4", ipv4: true}}
	n := &Network{cluster: cluster, out: out, servers: slices.Concat(a, b), ready: make(chan struct{})}
	for i, site := range [relayCount]struct {
		number  byte
		town    string
		clients int // at most 256, the number of prefixes in a pool
		servers []*server
	}{{7, "harbour", 212, a}, {1, "old-town", 168, a}, {2, "hillside", 121, a}, {3, "riverside", 187, b}, {4, "airport", 54, b}} {
		r := &relay{number: site.number, site: i, town: site.town, from: localcluster.RelayAddress(i)}
		for _, s := range site.servers {
			s.addLink(r, site.clients)
		}
		if r.hasAddress() {
			n.relays = append(n.relays, r)
		}
	}
	return n
}

// Describe says in a line what the network has.
func (n *Network) Describe() string {
	text := "the sample: kea-a and kea-b feed made-up clients, with IPv6 and IPv4, and " + binding.FormatCount(len(n.relays), "relay asks", "relays ask") + " for their leases"
	if len(n.relays) < relayCount {
		text += " (more relays need more addresses on loopback: 127.0.0.2 to 127.0.0.5)"
	}
	return text
}

// Ready is closed when the cluster has all leases and knows the relays.
func (n *Network) Ready() <-chan struct{} { return n.ready }

// Run runs the network until ctx ends or an agent fails.
func (n *Network) Run(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer fail(nil)
	for _, s := range n.servers {
		agent, err := feed.New(feed.Config{Source: s.name, Instance: "sample", Cluster: n.cluster.GRPC(), Linger: time.Millisecond,
			Epoch:       func() uint64 { return ingestv1.AgentEpoch(rand.Uint64()) },
			DialOptions: []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}}, s)
		if err != nil {
			return err
		}
		running.Go(func() { fail(fmt.Errorf("the sample's agent %s: %w", s.name, agent.Run(ctx))) })
		for changed := agent.ReadinessChanged(); len(agent.Reasons()) > 0; changed = agent.ReadinessChanged() {
			select {
			case <-changed:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
	if err := n.addRelays(ctx); err != nil {
		return err
	}
	nodes, nodes4 := n.cluster.LeasequeryIPv4(), n.cluster.DHCPv4()
	for i, r := range n.relays {
		first := i % len(nodes)
		own := slices.Concat(nodes[first:], nodes[:first])
		running.Go(func() { r.audit(ctx, own, slices.Concat(nodes4[first:], nodes4[:first])) })
		running.Go(func() {
			if err := r.subscribe(ctx, own); ctx.Err() == nil { // the user may have turned subscriptions off
				fmt.Fprintf(n.out, "the sample's relay %s does not subscribe any more: %v\n", r.name(), err)
			}
		})
	}
	close(n.ready)
	<-ctx.Done()
	return context.Cause(ctx)
}

// addRelays puts the sample's relays into the cluster's policy. It tries several times, because the call can fail during an election.
func (n *Network) addRelays(ctx context.Context) (err error) {
	var relays []config.Relay
	for _, r := range n.relays {
		relays = append(relays, config.Relay{Name: r.name(), Addresses: []string{r.from.String()}, RelayID: hex.EncodeToString(r.id())})
	}
	for range 5 {
		_, err = policy.Edit(ctx, &cli.AdminCall{Cluster: n.cluster.GRPC(), Timeout: 20 * time.Second}, false, func(p *config.Policy) error {
			p.Relays = relays
			return nil
		})
		if err == nil {
			return nil
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
	return fmt.Errorf("add the sample's relays: %w", err)
}
