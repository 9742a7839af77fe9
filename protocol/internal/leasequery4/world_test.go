package leasequery4_test

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/watch"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/udp"
)

// start is cluster time when a test begins.
const start = leasequerytest.Now

// world is a leasequery.State: the real store, with a clock that the test moves.
type world struct {
	*store.Store
	leasequerytest.QuietNode
	t      testing.TB
	feed   *watch.Feed
	index  atomic.Uint64
	now    atomic.Int64
	cutOff atomic.Bool
	alone  atomic.Bool
	agent  *agent // nil if the test has no agent
}

func newWorld(t testing.TB) *world {
	w := &world{Store: store.New(), t: t, feed: watch.New(16)}
	w.CollectMarks(w.feed.Size())
	w.now.Store(int64(start))
	return w
}

func (w *world) View(context.Context) (proof.View, error) {
	if w.cutOff.Load() {
		return nil, errors.New("no leader")
	}
	return w.Store.View(), nil
}

func (w *world) Now() binding.Time            { return binding.Time(w.now.Load()) }
func (w *world) ServerDUID() []byte           { return []byte("\x00\x02server") }
func (w *world) Latest() proof.View           { return w.Store.View() }
func (w *world) Feed() binding.Feed           { return w.feed }
func (w *world) Fresh() (time.Duration, bool) { return 0, !w.cutOff.Load() }

func (w *world) next() uint64 { return w.index.Add(1) }

// pass moves the clock. No entry is applied, so leases that run out stay in the store.
func (w *world) pass(d time.Duration) { w.now.Add(d.Milliseconds()) }

func (w *world) put(source string, changes ...binding.Change) *world {
	w.t.Helper()
	for i := range changes {
		errtest.Must(w.t, changes[i].Validate())
	}
	w.Apply(store.Batch{Index: w.next(), Clock: w.Now(), Source: source, Epoch: 1, Changes: changes})
	w.feed.Publish(w.TakeMarks())
	return w
}

// state sends the given changes as a resync of the source. If "command" is true, the resync comes from a command, and the source is not in doubt afterwards.
// Otherwise the resync comes from an agent, and the source is in doubt because that agent never checks its server.
func (w *world) state(source string, command bool, changes ...binding.Change) *world {
	w.t.Helper()
	w.BeginStatement(w.next(), w.Now(), source, store.Statement{Epoch: 1, Once: command, All: command, IPv4: true})
	w.put(source, changes...)
	w.EndStatement(w.next(), w.Now(), source, 1, store.StatementEnd{})
	return w
}

func subnet(prefix, pool string) binding.Change {
	return binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: prefix, Prefixes: []netip.Prefix{netip.MustParsePrefix(prefix)}, Pools: []netip.Prefix{netip.MustParsePrefix(pool)}}}
}

func mac(n byte) []byte { return []byte{2, 0, 0x5e, 0, 0x53, n} }

// info is an option 82 whose sub-options are not sorted.
func info(remoteID, relayID string) []byte {
	return cat(opt(12, []byte(relayID)), opt(1, []byte("ge-0/0/1")), opt(2, []byte(remoteID)))
}

// grant is a lease of an hour, given so many seconds before start.
func grant(address string, age int, l binding.Lease4) binding.Change {
	c := binding.Change{Event: binding.Upsert, Binding: binding.Binding{Valid: 3600, LastTransaction: start - binding.Time(age)*1000}}
	l.Address, l.HardwareType = netip.MustParseAddr(address), cmp.Or(l.HardwareType, 1)
	l.Fill(&c.Binding, nil)
	return c
}

func ended(c binding.Change, why binding.State, at binding.Time) binding.Change {
	c.Event, c.Reason, c.Binding.LastTransaction, c.Binding.Options = binding.End, why, at, nil
	return c
}

// The leases of town. Anna has one on each link, and Ben shares her line.
var (
	anna      = grant("198.51.100.9", 100, binding.Lease4{HardwareAddress: mac(1), ClientID: []byte("anna"), HostName: []byte("tv"), VendorClass: []byte("docsis"), RelayAgentInfo: info("line-1", "bng-1")})
	annaCable = grant("203.0.113.9", 50, binding.Lease4{HardwareAddress: mac(1), ClientID: []byte("anna"), RelayAgentInfo: info("modem-1", "cmts")})
	ben       = grant("198.51.100.10", 200, binding.Lease4{HardwareAddress: mac(2), RelayAgentInfo: info("line-1", "bng-1")})
	cleo      = grant("198.51.100.200", 300, binding.Lease4{HardwareAddress: mac(3)}) // reserved, outside the pool
)

func town(t testing.TB) *world {
	return newWorld(t).state("kea", true, subnet("198.51.100.0/24", "198.51.100.8/30"), subnet("203.0.113.0/24", "203.0.113.8/31"), anna, annaCable, ben, cleo)
}

// node is both servers of DHCPv4, on real sockets, and a relay that asks them.
type node struct {
	t        testing.TB
	engine   *leasequery.Engine
	udp      *udp.Server
	tcp      *bulk.Server
	overUDP  netip.AddrPort
	overTCP  string
	relay    *net.UDPConn // at the port that stands for 67
	registry *prometheus.Registry
	queries  *querylog.Log
}

func policyOf(t testing.TB, stanza leasequery.Requestor) *leasequery.Policy {
	if stanza.Prefixes == nil {
		stanza.Prefixes = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/28"), netip.MustParsePrefix("::1/128")}
	}
	policy, err := leasequery.NewPolicy([]leasequery.Requestor{stanza, {Prefixes: []netip.Prefix{netip.MustParsePrefix("127.0.0.16/28")}}})
	errtest.Must(t, err)
	return policy
}

func serve(w *world, stanza leasequery.Requestor) *node {
	return serveWith(leasequery.Config{}, w, stanza)
}

func serveWith(config leasequery.Config, w *world, stanza leasequery.Requestor) *node {
	t := w.t
	n := &node{t: t, engine: leasequery.New(config, w), relay: listen(t, "127.0.0.1:0"), registry: prometheus.NewRegistry(), queries: querylog.New()}
	socket, err := udp.ListenIPv4(t.Context(), netip.MustParseAddrPort("127.0.0.67:0"))
	errtest.Must(t, err)
	listener, err := net.Listen("tcp4", "127.0.0.67:0")
	errtest.Must(t, err)
	n.overUDP, n.overTCP = addressOf(socket), listener.Addr().String()
	n.udp = udp.NewIPv4(udp.Config{RelayPort: addressOf(n.relay).Port(), Queries: n.queries}, n.engine, policyOf(t, stanza), nil, udp.NewMetrics(n.registry))
	n.tcp = bulk.NewIPv4(bulk.Config{Queries: n.queries, DrainTimeout: 1}, n.engine, policyOf(t, stanza), nil, bulk.NewMetrics(n.registry))
	run(t, func(ctx context.Context) error { return n.udp.Run(ctx, socket) })
	run(t, func(ctx context.Context) error { return n.tcp.Run(ctx, listener) })
	return n
}

func run(t testing.TB, server func(context.Context) error) {
	var running sync.WaitGroup
	running.Go(func() {
		if err := server(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
}

func listen(t testing.TB, at string) *net.UDPConn {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(at)))
	errtest.Must(t, err)
	t.Cleanup(func() { conn.Close() })
	errtest.Must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return conn
}

func addressOf(conn *net.UDPConn) netip.AddrPort { return conn.LocalAddr().(*net.UDPAddr).AddrPort() }

// counted returns the sum of the series of a metric that have a label with this value.
func (n *node) counted(metric, value string) (sum int) {
	families, err := n.registry.Gather()
	errtest.Must(n.t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if f.GetName() == metric && l.GetValue() == value {
					sum += int(m.GetCounter().GetValue())
				}
			}
		}
	}
	return sum
}

func (n *node) until(what string, condition func() bool) {
	n.t.Helper()
	waittest.Until(n.t, what, condition)
}

func (n *node) reconfigure(stanza leasequery.Requestor) {
	n.udp.Reconfigure(udp.Config{}, policyOf(n.t, stanza))
	n.tcp.Reconfigure(bulk.Config{}, policyOf(n.t, stanza))
}
