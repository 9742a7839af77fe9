package membership

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

func TestMain(m *testing.M) {
	code := m.Run()
	if code == 0 {
		code = leaks()
	}
	os.Exit(code)
}

// leaks looks for goroutines that outlive the tests; memberlist's probes end with their timeouts, a little later.
func leaks() int {
	var err error
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); {
		if err = goleak.Find(); err == nil {
			return 0
		}
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// node is a gossiping node of a test.
type node struct {
	*Gossip
	stop func()
}

func start(t *testing.T, p Peer, conf Config) node {
	t.Helper()
	conf.Cluster = "test"
	if conf.Logger == nil {
		conf.Logger = slog.New(slog.DiscardHandler)
	}
	if conf.Bind == "" {
		conf.Bind = "127.0.0.1:0"
	}
	conf.RejoinInterval, conf.ProbeInterval = 100*time.Millisecond, 200*time.Millisecond
	g, err := New(conf)
	errtest.Must(t, err)
	errtest.Must(t, g.Announce(p))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- g.Run(ctx) }()
	n := node{Gossip: g, stop: func() {
		if ctx.Err() == nil {
			cancel()
			if err := <-ended; err != nil {
				t.Errorf("gossip of %s: %v", p.ID, err)
			}
		}
	}}
	t.Cleanup(n.stop)
	waittest.Until(t, "node gossips", func() bool { return g.Addr() != "" })
	return n
}

func find(g *Gossip, id string) Peer {
	peers := g.Peers()
	if i := slices.IndexFunc(peers, func(p Peer) bool { return p.ID == id }); i >= 0 {
		return peers[i]
	}
	return Peer{}
}

func TestNodesFindEachOtherAndHearNews(t *testing.T) {
	a := start(t, Peer{ID: "a", Name: "first", RaftAddress: "h:1", GRPCAddress: "h:2", Expect: 2, Voter: true}, Config{})
	b := start(t, Peer{ID: "b", RaftAddress: "h:3"}, Config{Join: []string{a.Addr()}})
	waittest.Until(t, "b knows a", func() bool {
		p := find(b.Gossip, "a")
		return p.State == Alive && p.Name == "first" && p.RaftAddress == "h:1" && p.GRPCAddress == "h:2" && p.Expect == 2 && p.Voter && p.GossipAddress == a.Addr()
	})
	waittest.Until(t, "a knows b", func() bool { return find(a.Gossip, "b").State == Alive })
	waittest.Until(t, "b has looked for the others", b.Settled)
	errtest.Must(t, a.Announce(Peer{ID: "a", Name: "first", HasState: true, ClusterID: "c"}))
	waittest.Until(t, "b hears a's news", func() bool { p := find(b.Gossip, "a"); return p.HasState && p.ClusterID == "c" })
	if p := find(a.Gossip, "a"); p.ID != "" {
		t.Errorf("a is its own peer: %+v", p)
	}
}

// TestDeadNodeIsFoundAgain lets a node die, for so long that memberlist gives it up, and come back without seeds of its own:
// only the rejoin loop of the other can find it.
func TestDeadNodeIsFoundAgain(t *testing.T) {
	a := start(t, Peer{ID: "a", RaftAddress: "h:1"}, Config{})
	b := start(t, Peer{ID: "b", RaftAddress: "h:2"}, Config{Join: []string{a.Addr()}})
	waittest.Until(t, "a knows b", func() bool { return find(a.Gossip, "b").State == Alive })
	addr := b.Addr()
	b.stop()
	waittest.Until(t, "a gives b up", func() bool { return find(a.Gossip, "b").State == Dead })
	if p := find(a.Gossip, "b"); p.RaftAddress != "h:2" {
		t.Errorf("what is remembered of a dead peer: %+v", p)
	}
	b = start(t, Peer{ID: "b", RaftAddress: "h:2"}, Config{Bind: addr})
	waittest.Until(t, "a finds b again", func() bool { return find(a.Gossip, "b").State == Alive })
	waittest.Until(t, "b knows a", func() bool { return find(b.Gossip, "a").State == Alive })
}

// TestPeersAreRemembered restarts a node without seeds: its peers file leads it back.
func TestPeersAreRemembered(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers.json")
	a := start(t, Peer{ID: "a", RaftAddress: "h:1", GRPCAddress: "h:2"}, Config{})
	b := start(t, Peer{ID: "b"}, Config{Join: []string{a.Addr()}, PeersFile: file})
	waittest.Until(t, "b knows a", func() bool { return find(b.Gossip, "a").State == Alive })
	b.stop()
	again, err := New(Config{Bind: "127.0.0.1:0", PeersFile: file, Logger: slog.New(slog.DiscardHandler)})
	errtest.Must(t, err)
	if p := find(again, "a"); p.State != Unknown || p.GRPCAddress != "h:2" || p.GossipAddress != a.Addr() {
		t.Errorf("remembered of a: %+v", p)
	}
	b = start(t, Peer{ID: "b"}, Config{PeersFile: file})
	waittest.Until(t, "b finds a again", func() bool { return find(b.Gossip, "a").State == Alive })
}

func TestAnotherClusterIsNotHeard(t *testing.T) {
	a := start(t, Peer{ID: "a"}, Config{})
	g, err := New(Config{Cluster: "other", Bind: "127.0.0.1:0", Join: []string{a.Addr()}, Logger: slog.New(slog.DiscardHandler)})
	errtest.Must(t, err)
	errtest.Must(t, g.Announce(Peer{ID: "x"}))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- g.Run(ctx) }()
	waittest.Until(t, "it has looked", g.Settled)
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if len(g.Peers()) != 0 || len(a.Peers()) != 0 {
		t.Errorf("clusters of different names heard each other: %v, %v", g.Peers(), a.Peers())
	}
}

func TestDirectory(t *testing.T) {
	d := newDirectory("", slog.New(slog.DiscardHandler))
	d.setSelf("me", "10.0.0.1:1")
	d.learn([]Peer{{ID: "a", RaftAddress: "h:1"}, {ID: "me"}, {ID: ""}})
	d.learn([]Peer{{ID: "b", RaftAddress: "h:1"}}) // has taken a's place
	peers := d.peers()
	if len(peers) != 1 || peers[0].ID != "b" || peers[0].State != Unknown {
		t.Errorf("peers %+v, want b alone", peers)
	}
	got := d.missing([]string{"10.0.0.1:1", "seed:1", "seed:1"})
	if !slices.Equal(got, []string{"seed:1"}) {
		t.Errorf("missing %v, want the seed once and not this node", got)
	}
}

func TestPeersFileThatCannotBeReadIsIgnoredAloud(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers.json")
	for _, text := range []string{"{", `{"id":1}`, strings.Repeat("x", maxPeersFile+1)} {
		errtest.Must(t, os.WriteFile(file, []byte(text), 0o600))
		var out bytes.Buffer
		g, err := New(Config{Bind: "127.0.0.1:0", PeersFile: file, Logger: slog.New(slog.NewTextHandler(&out, nil))})
		if err != nil || len(g.Peers()) != 0 || !strings.Contains(out.String(), "peers.json") {
			t.Errorf("peers file %.10q: %v, log %q", text, err, out.String())
		}
	}
	for _, newer := range []string{`[{"format":1,"id":"a"},{"format":2,"id":["b"]}]`, `{"format":2,"peers":{}}`} {
		errtest.Must(t, os.WriteFile(file, []byte(newer), 0o600))
		if peers, err := readPeers(file); err == nil || !strings.Contains(err.Error(), "written by a newer version") {
			t.Errorf("peers file %s: %v, %v", newer, peers, err)
		}
	}
	old := []Peer{{ID: "old", Heard: time.Now().Add(-keepFor - time.Hour).Unix()}, {ID: "new", Heard: time.Now().Unix()}}
	errtest.Must(t, writePeers(file, old))
	if got := newDirectory(file, slog.New(slog.DiscardHandler)).peers(); len(got) != 1 || got[0].ID != "new" {
		t.Errorf("remembered %+v, want new alone", got)
	}
}

func TestAnnounceIsBounded(t *testing.T) {
	g, err := New(Config{Bind: "[::1]:0", Logger: slog.New(slog.DiscardHandler)})
	errtest.Must(t, err)
	if err := g.Announce(Peer{ID: "a", RaftAddress: strings.Repeat("x", 255), GRPCAddress: strings.Repeat("y", 255)}); err == nil {
		t.Error("more than memberlist carries was announced")
	}
	if err := g.Run(t.Context()); err == nil {
		t.Error("gossip ran for a node that was not announced")
	}
	for _, bad := range []string{"", "localhost:1", "127.0.0.1"} {
		if _, err := New(Config{Bind: bad, Logger: slog.New(slog.DiscardHandler)}); err == nil {
			t.Errorf("bound to %q", bad)
		}
	}
}

func TestMemberlistLogsThroughSlog(t *testing.T) {
	var out bytes.Buffer
	l := stdLogger(slog.New(slog.NewTextHandler(&out, nil)), true)
	l.Print("[WARN] memberlist: slow meta:([1 2] VS [1 3])")
	l.Print("[ERR] memberlist: gone")
	l.Print("[DEBUG] memberlist: hidden")
	l.Print("[WARN] memberlist: hidden without encryption!")
	l.Print("[ERR] memberlist: hidden: use of closed network connection")
	l.Print("[WARN] memberlist: Refuting an alive message for 'a' (::1:1) meta:([1] VS [2])")
	l.Print("[WARN] memberlist: Refuting a suspect message (from: b)")
	l.Print("[WARN] memberlist: Got ping for unexpected node 'a' from=127.0.0.1:5472")
	for _, want := range []string{"level=WARN msg=slow\n", "level=ERROR msg=gone", "level=INFO msg=\"Refuting an", "level=INFO msg=\"Refuting a suspect", "level=INFO msg=\"Got ping"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("log lacks %q: %s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "hidden") {
		t.Errorf("log shows what is below its level: %s", out.String())
	}
}

// TestClustersPart lets nodes hear each other before they are in clusters, as nodes do that found two at the same time. Those of one
// cluster then keep to themselves, and all of them know of the other, whoever has met it.
func TestClustersPart(t *testing.T) {
	a := start(t, Peer{ID: "a", RaftAddress: "h:1"}, Config{})
	b := start(t, Peer{ID: "b", RaftAddress: "h:2"}, Config{Join: []string{a.Addr()}})
	x := start(t, Peer{ID: "x", RaftAddress: "h:3"}, Config{Join: []string{a.Addr()}})
	for _, n := range []node{a, b, x} {
		waittest.Until(t, "all hear each other", func() bool {
			return len(n.Peers()) == 2 && !slices.ContainsFunc(n.Peers(), func(p Peer) bool { return p.State != Alive })
		})
	}
	if s := b.Seeds(); len(s) != 1 || !slices.Equal(s[0].Peers, []string{"a"}) || s[0].Self {
		t.Errorf("at the address that b joins are %+v, want a", s)
	}
	for _, n := range []struct {
		node
		Peer
	}{{a, Peer{ID: "a", RaftAddress: "h:1", ClusterID: "one"}}, {b, Peer{ID: "b", RaftAddress: "h:2", ClusterID: "one"}}, {x, Peer{ID: "x", Name: "stranger", RaftAddress: "h:3", ClusterID: "two"}}} {
		errtest.Must(t, n.Announce(n.Peer))
	}
	for n, other := range map[*Gossip]string{a.Gossip: "b", b.Gossip: "a"} {
		waittest.Until(t, "the stranger is known to be one", func() bool {
			f := n.Foreign()
			return len(f) == 1 && f[0].Name == "stranger" && f[0].ClusterID == "two"
		})
		waittest.Until(t, "the other is still there, alone", func() bool { return len(n.Peers()) == 1 && find(n, other).State == Alive })
	}
	waittest.Until(t, "the stranger knows both", func() bool { return len(x.Foreign()) == 2 && len(x.Peers()) == 0 })
}
