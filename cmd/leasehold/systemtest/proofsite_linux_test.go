package systemtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/udp"
)

// proofPatience only ends a test that hangs. Silence is right for as long as other work keeps the machine too busy.
const proofPatience = 5 * time.Minute

// proofLab is a cluster of three nodes with real DHCP servers and their agents. The test is the relay of all clients, and asks the nodes.
type proofLab struct {
	*nsCluster
	t     testing.TB
	relay *netlab.Host
	judge *proofJudge
	book  *leaseBook
	asker *proofAsker
	sites []*proofSite

	slowCleanup bool // see proofServer.slowDownCleanup
}

type siteKind struct {
	name, program string
	pair          string // its mode
	ipv6          bool
	sql           string // the program of the database that two Keas share
}

func siteKinds() []siteKind {
	return append(fileSiteKinds(), databaseSiteKinds()...)
}

func fileSiteKinds() []siteKind {
	return []siteKind{{"kea", "kea", "", false, ""}, {"keapair", "kea", "hot-standby", false, ""}, {"keabalance", "kea", "load-balancing", false, ""},
		{"dhcpd", "dhcpd", "", false, ""}, {"dhcpdpair", "dhcpd", "failover", false, ""}, {"dnsmasq", "dnsmasq", "", false, ""},
		{"kea6", "kea", "", true, ""}, {"kea6pair", "kea", "hot-standby", true, ""}}
}

func databaseSiteKinds() []siteKind {
	return []siteKind{{"postgres", "kea", "", false, leasetest.PostgreSQL}, {"mariadb", "kea", "", false, leasetest.MariaDB},
		{"postgres6", "kea", "", true, leasetest.PostgreSQL}}
}

// proofSite is a source: one DHCP server or a pair, and the subnet of their clients.
type proofSite struct {
	siteKind
	number   byte
	servers  []*proofServer
	database *proofDatabase // nil: the servers have lease files
	relay    dhcpRelay
	lifetime time.Duration

	pool []netip.Addr // DHCPv4
	free netip.Addr   // DHCPv4: in the pool of a second subnet, which has no clients

	link      netip.Addr   // DHCPv6: the clients' subnet
	prefixes  int          // DHCPv6: how many there are to delegate
	relayHost *netlab.Host // DHCPv6: each site has a relay of its own
}

// nameClient returns the number of a site's client among those of all sites.
func (s *proofSite) nameClient(i int) uint32 { return uint32(s.number)<<24 + uint32(i) }

func newProofLab(t testing.TB) *proofLab { return newProofLabOf(t, clitest.Binary(t)) }

// newProofLabOf runs nodes and agents with a program.
func newProofLabOf(t testing.TB, binary string) *proofLab {
	c := newNSCluster(t, 3, "leasequery.listen_ipv4=0.0.0.0:67", "udp.rate=100000", "udp.burst=100000", "drain={delay: 0s, timeout: 1s}",
		`requestors=[{name: lab, prefixes: ["2001:db8:547::/64", "192.0.2.0/24"]}]`)
	for _, n := range c.Nodes {
		n.Binary = binary
		n.Start()
	}
	c.AwaitReady(t)
	l := &proofLab{nsCluster: c, t: t, relay: c.Lab.Host("relay"), judge: newProofJudge(t)}
	l.book = newLeaseBook(l.judge)
	l.asker = newProofAsker(t, l.relay, l.book)
	return l
}

func (l *proofLab) clusterFlag() string {
	return "--cluster=" + l.Nodes[0].GRPC + "," + l.Nodes[1].GRPC + "," + l.Nodes[2].GRPC
}

// site starts the servers of one of siteKinds, and their agents. The kind's name is also that of the source.
func (l *proofLab) site(name string, addresses int, lifetime time.Duration) *proofSite {
	kinds := siteKinds()
	i := slices.IndexFunc(kinds, func(k siteKind) bool { return k.name == name })
	if i < 0 {
		l.t.Fatalf("no kind of site has the name %q", name)
	}
	s := &proofSite{siteKind: kinds[i], number: byte(len(l.sites) + 1), lifetime: lifetime}
	if s.sql != "" {
		l.addDatabase(s)
	}
	if l.addServer(s, name+"a"); s.pair != "" || s.sql != "" {
		l.addServer(s, name+"b")
	}
	l.sites = append(l.sites, s)
	if s.ipv6 {
		s.link, s.prefixes = netip.MustParseAddr(fmt.Sprintf("2001:db8:100%x::", s.number)), addresses
		s.relayHost = l.Lab.Host(name + "r")
		s.relay = newRelay6(l.t, s.relayHost, s.link.Next())
	} else {
		giaddr := netip.AddrFrom4([4]byte{100, 64 + s.number, 0, 1})
		s.free = netip.AddrFrom4([4]byte{100, 64 + s.number, 128, 10})
		for a := giaddr.Next(); len(s.pool) < addresses; a = a.Next() {
			s.pool = append(s.pool, a)
		}
		l.relay.Run("ip", "address", "add", giaddr.String()+"/32", "dev", netlab.Interface)
		for _, v := range s.servers {
			v.host.Run("ip", "route", "add", giaddr.String(), "via", l.relay.Addr4.String())
		}
		s.relay = newRelay4(l.t, l.relay, giaddr)
	}
	for _, v := range s.servers {
		switch s.program {
		case "dhcpd":
			v.configureDHCPD(l.t, s)
		case "dnsmasq":
			v.configureDnsmasq(l.t, s)
		default:
			v.configureKea(l.t, s)
			if l.slowCleanup {
				v.slowDownCleanup(l.t)
			}
		}
		input := []string{"--leases", v.leases}
		if s.database != nil {
			input = []string{"--insecure", "--database", s.database.URL(), "--database-password-file", s.database.WritePassword()}
		}
		v.feed = slices.Concat(v.feed, input, []string{"--source", name, l.clusterFlag()})
		v.start(l.t)
		v.startAgent(l.t)
	}
	for _, v := range s.servers {
		l.awaitCounting(v)
	}
	return s
}

// startWork runs work until stop is called or the test ends.
func (l *proofLab) startWork(work func(context.Context)) (stop func()) {
	var worker sync.WaitGroup
	ctx, cancel := context.WithCancel(l.t.Context())
	worker.Go(func() { work(ctx) })
	stop = func() { cancel(); worker.Wait() }
	l.t.Cleanup(stop)
	return stop
}

func (l *proofLab) follower() *nsNode {
	return l.Nodes[(slices.Index(l.Nodes, l.Leader(l.t))+1)%len(l.Nodes)]
}

// await waits for a condition at a site. If that takes long it logs why, with the story of the address that the condition has named last.
func (l *proofLab) await(s *proofSite, what string, condition func() (netip.Addr, bool)) {
	l.t.Helper()
	begin, long := time.Now(), 40*time.Second
	clitest.Until(l.t, clitest.Deadline(l.t, proofPatience), s.name+": "+what, func() bool {
		address, met := condition()
		if !met && time.Since(begin) > long {
			long *= 6
			out, err := l.runSources()
			l.t.Log(stampEvent("SLOW: %s: waiting until %s (%v); leasehold sources: %v\n%s%s", s.name, what, address, err, out, l.judge.tellStory(s, address)))
			for _, v := range s.servers {
				l.t.Logf("%s logged:\n%s", v.host.Name, v.readServerLog())
			}
		}
		return met
	})
}

func (l *proofLab) runSources(args ...string) (string, error) {
	return l.relay.TryRun(clitest.Binary(l.t), slices.Concat([]string{"sources", l.clusterFlag(), "--timeout=1m"}, args)...)
}

// shownSource is a source in `leasehold sources --json`.
type shownSource struct {
	Name, Doubt string
	CompleteMS  int64 `json:"complete_ms"`
	Agents      []shownAgent
}

type shownAgent struct {
	Instance    string
	Connected   bool
	ResyncAgeMS *int64 `json:"resync_age_ms"`
}

// showSource returns an empty source while the cluster does not answer.
func (l *proofLab) showSource(s *proofSite) shownSource {
	var shown struct{ Sources []shownSource }
	if out, err := l.runSources("--json"); err == nil {
		errtest.Must(l.t, json.NewDecoder(strings.NewReader(out)).Decode(&shown))
	}
	for _, source := range shown.Sources {
		if source.Name == s.name {
			return source
		}
	}
	return shownSource{}
}

// awaitCounting waits until a new agent has sent its server's leases. From then on the promise covers that server.
func (l *proofLab) awaitCounting(v *proofServer) {
	l.await(v.site, "the cluster knows "+v.host.Name, func() (netip.Addr, bool) {
		return v.site.free, slices.ContainsFunc(l.showSource(v.site).Agents, func(a shownAgent) bool {
			return (a.Instance == v.name || a.Instance == v.host.Name) && a.Connected && a.ResyncAgeMS != nil
		})
	})
	l.judge.setCounting(v, true)
}

// newLease returns at the instant of a client's DHCPACK.
func (l *proofLab) newLease(s *proofSite, client uint32) (address netip.Addr) {
	l.await(s, "a client gets a lease", func() (netip.Addr, bool) {
		address = l.book.acquire(client, s.servers...)
		return address, address.IsValid()
	})
	return address
}

// awaitAnswer asks a node until it gives an answer for an address.
func (l *proofLab) awaitAnswer(n *nsNode, s *proofSite, address netip.Addr, want answer4) {
	l.t.Helper()
	l.await(s, fmt.Sprintf("%s answers %s", n.Name, want), func() (netip.Addr, bool) {
		return address, answerWithin(l.asker.byAddress(n, address), udp.DefaultHold) == want
	})
}
