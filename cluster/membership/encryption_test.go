package membership

import (
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// member is a node whose part in the gossip a test has in its hands.
type member struct {
	*Gossip
	list *memberlist.Memberlist
}

func newMember(t *testing.T, id string, conf Config) member {
	t.Helper()
	conf.Cluster, conf.Bind = "test", "127.0.0.1:0"
	g, err := New(conf)
	errtest.Must(t, err)
	errtest.Must(t, g.Announce(Peer{ID: id}))
	c, err := g.listConfig(t.Context())
	errtest.Must(t, err)
	c.ProbeInterval, c.ProbeTimeout, c.TCPTimeout = 10*time.Second, 10*time.Second, 10*time.Second // a slow machine is no reason to fail
	list, err := g.create(c)
	errtest.Must(t, err)
	t.Cleanup(func() {
		if err := list.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	return member{g, list}
}

// talk lets each member speak to each other, by packets and by a stream, and wants an answer.
func talk(t *testing.T, members []member, when string) {
	t.Helper()
	for _, from := range members {
		for _, to := range members {
			if from == to {
				continue
			}
			n := to.list.LocalNode()
			if _, err := from.list.Join([]string{n.Address()}); err != nil {
				t.Errorf("%s: a stream from %s to %s: %v", when, from.list.LocalNode().Name, n.Name, err)
			}
			if _, err := from.list.Ping(n.Name, &net.UDPAddr{IP: n.Addr, Port: int(n.Port)}); err != nil {
				t.Errorf("%s: a packet from %s to %s: %v", when, from.list.LocalNode().Name, n.Name, err)
			}
			if p := find(from.Gossip, n.Name); p.State != Alive {
				t.Errorf("%s: %s is %q for %s", when, n.Name, p.State, from.list.LocalNode().Name)
			}
		}
	}
}

// TestRunningClusterIsSealed moves a cluster from clear text to sealed gossip and from one key to another. After each node's step all nodes
// reach all others, and no message was refused.
func TestRunningClusterIsSealed(t *testing.T) {
	var out logtest.Buffer
	var clear atomic.Int64
	conf := Config{Logger: slog.New(slog.NewTextHandler(&out, nil)), Clear: func(net.Addr) { clear.Add(1) }}
	members := []member{newMember(t, "a", conf), newMember(t, "b", conf), newMember(t, "c", conf)}
	talk(t, members, "at first")
	for _, step := range []struct {
		what  string
		clear bool // whether messages in clear text are counted once all nodes have made the step
		Encryption
	}{
		{"a key is there", true, Encryption{Keys: keys(1), TakeClear: true}},
		{"it seals", false, Encryption{Keys: keys(1), Seal: true, TakeClear: true}},
		{"clear text is refused", false, Encryption{Keys: keys(1), Seal: true}},
		{"a key is added", false, Encryption{Keys: keys(1, 2), Seal: true}},
		{"it is used", false, Encryption{Keys: keys(2, 1), Seal: true}},
		{"the old one is removed", false, Encryption{Keys: keys(2), Seal: true}},
	} {
		for _, m := range members {
			errtest.Must(t, m.SetEncryption(step.Encryption))
			talk(t, members, step.what)
		}
		clear.Store(0)
		talk(t, members, step.what+" everywhere")
		if got := clear.Load() > 0; got != step.clear {
			t.Errorf("%s: messages in clear text were counted: %v, want %v", step.what, got, step.clear)
		}
	}
	for _, m := range members {
		if m.Dropped() != 0 {
			t.Errorf("%d sound messages were dropped", m.Dropped())
		}
	}
	if out.String() != "" {
		t.Errorf("the log has: %s", out.String())
	}
}

// TestNodesWithoutTheKeyAreNotHeard lets nodes without a key and with an unknown one speak to a sealed cluster, and its nodes to them.
func TestNodesWithoutTheKeyAreNotHeard(t *testing.T) {
	var out logtest.Buffer
	sealed := Config{Encryption: Encryption{Keys: keys(1), Seal: true}, Logger: slog.New(slog.NewTextHandler(&out, nil))}
	a := start(t, Peer{ID: "a"}, sealed)
	strangers := []node{
		start(t, Peer{ID: "clear"}, Config{Join: []string{a.Addr()}}),
		start(t, Peer{ID: "unknown"}, Config{Join: []string{a.Addr()}, Encryption: Encryption{Keys: keys(2), Seal: true}}),
		start(t, Peer{ID: "moving"}, Config{Join: []string{a.Addr()}, Encryption: Encryption{Keys: keys(2), Seal: true, TakeClear: true}}),
	}
	sealed.Join = []string{a.Addr()}
	for _, s := range strangers {
		sealed.Join = append(sealed.Join, s.Addr())
	}
	b := start(t, Peer{ID: "b"}, sealed)
	for _, s := range strangers {
		waittest.Until(t, "it has asked, and was asked", func() bool { return s.Settled() && s.Dropped() > 0 })
		speakTo(t, a, s.ring.Load())
	}
	waittest.Until(t, "the cluster's own nodes hear each other", func() bool { return find(a.Gossip, "b").State == Alive && find(b.Gossip, "a").State == Alive })
	for _, s := range strangers {
		if len(s.Peers()) != 0 {
			t.Errorf("%s hears %v", s.self.ID, s.Peers())
		}
	}
	if len(a.Peers()) != 1 || len(b.Peers()) != 1 {
		t.Errorf("strangers are heard: %v, %v", a.Peers(), b.Peers())
	}
	if n := strings.Count(out.String(), "dropped an unreadable gossip message"); n < 1 || n > 2 || strings.Contains(out.String(), "level=ERROR") {
		t.Errorf("%d lines tell of them, want one of each node, and no others: %s", n, out.String())
	}
}

// speakTo sends packets to a node as another would, and returns when they have been dropped.
func speakTo(t *testing.T, to node, r *ring) {
	t.Helper()
	c, err := net.Dial("udp", to.Addr())
	errtest.Must(t, err)
	defer c.Close()
	for range 20 {
		before := to.Dropped()
		b := labelled(aliveMessage(t, "x", versions))
		if r.seals {
			b = r.sealPacket(b)
		}
		if _, err := c.Write(b); err != nil {
			t.Fatal(err)
		}
		waittest.Until(t, "the packet is dropped", func() bool { return to.Dropped() > before })
	}
}
