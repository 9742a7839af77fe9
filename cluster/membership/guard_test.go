package membership

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// harmful are the streams that end memberlist 0.6.
func harmful(tb testing.TB) map[string][]byte {
	return map[string][]byte{
		"a node of one version":    states(tb, "x", 1),
		"a node of five versions":  states(tb, "x", 5),
		"compressed nothing":       compressed(tb, nil),
		"a user message too large": encode(tb, userMessage, userMsgHeader{UserMsgLen: 1 << 62}),
	}
}

// timed is a message with a field that memberlist does not know: a time, which says that it is 16 octets long.
func timed(kind byte) []byte {
	return append([]byte{kind, 0x81, 0xa1, 'x', 0xc9, 0, 0, 0, 16, 0xff}, make([]byte, 16)...)
}

// released is a node as the first version had it, without a guard and without a border. A key makes memberlist itself seal and open.
func released(t *testing.T, id string, key []byte) *memberlist.Memberlist {
	t.Helper()
	g, err := New(Config{Cluster: "test", Bind: "127.0.0.1:0", ProbeInterval: 200 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
	errtest.Must(t, err)
	errtest.Must(t, g.Announce(Peer{ID: id}))
	conf, err := g.listConfig(t.Context())
	errtest.Must(t, err)
	conf.Alive, conf.SecretKey = nil, key
	list, err := memberlist.Create(conf)
	errtest.Must(t, err)
	t.Cleanup(func() {
		if err := list.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	return list
}

// send says something on a stream to a node, and returns when the node has closed it.
func send(t *testing.T, addr string, b []byte) {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	errtest.Must(t, err)
	defer c.Close()
	if _, err := c.Write(labelled(b)); err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, c) // it may be reset: the node has not read everything
}

// answerer is a listener on loopback that answers whoever connects with one thing, as a program would that has taken the port of a node.
func answerer(t *testing.T, b []byte) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	var answering sync.WaitGroup
	answering.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 4096))
			_, _ = c.Write(b)
			_ = c.Close()
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		answering.Wait()
	})
	return l.Addr().String()
}

const unguardedVariable = "MEMBERSHIP_TEST_UNGUARDED"

// TestUnguarded is what TestHarmWithoutGuard runs in a process of its own.
func TestUnguarded(t *testing.T) {
	what, answers := strings.CutPrefix(os.Getenv(unguardedVariable), "answer: ")
	if what == "" {
		t.Skip("only for a process that may end")
	}
	list := released(t, "a", nil)
	if answers {
		_, _ = list.Join([]string{answerer(t, harmful(t)[what])})
	} else {
		send(t, list.LocalNode().Address(), harmful(t)[what])
	}
}

// TestHarmWithoutGuard shows what the guard is for. It can go with the guard when memberlist survives all of it.
func TestHarmWithoutGuard(t *testing.T) {
	for what := range harmful(t) {
		for _, how := range []string{"", "answer: "} {
			if how != "" && strings.HasPrefix(what, "a user message") {
				continue // memberlist reads none there
			}
			t.Run(how+what, func(t *testing.T) {
				t.Parallel()
				c := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestUnguarded$")
				c.Env = append(os.Environ(), unguardedVariable+"="+how+what)
				out, err := c.CombinedOutput()
				if err == nil || !bytes.Contains(out, []byte("panic: runtime error")) || !bytes.Contains(out, []byte("memberlist.(*Memberlist)")) {
					t.Errorf("memberlist survives it: %v\n%s", err, out)
				}
			})
		}
	}
}

func TestHarmfulMessagesAreDropped(t *testing.T) {
	t.Run("in a clear cluster", func(t *testing.T) { sendHarm(t, Encryption{}) })
	t.Run("in one that is being sealed", func(t *testing.T) { sendHarm(t, Encryption{Keys: keys(1), Seal: true, TakeClear: true}) })
}

func sendHarm(t *testing.T, e Encryption) {
	var out logtest.Buffer
	a := start(t, Peer{ID: "a"}, Config{Encryption: e, Logger: slog.New(slog.NewTextHandler(&out, nil))})
	want := uint64(0)
	dropped := func(what string) {
		t.Helper()
		want++
		waittest.Until(t, what+" is dropped", func() bool { return a.Dropped() == want })
	}
	for what, b := range harmful(t) {
		send(t, a.Addr(), b)
		dropped(what)
	}
	for _, kind := range []byte{pingMessage, pushPullMessage, userMessage} {
		send(t, a.Addr(), timed(kind))
		dropped("a stream with an extension")
	}
	c, err := net.Dial("udp", a.Addr())
	errtest.Must(t, err)
	defer c.Close()
	packed := compressed(t, aliveMessage(t, "x", 5))
	for what, b := range map[string][]byte{
		"nothing, but an extension": timed(pingMessage), "a compressed packet": packed, "one of several": compound(aliveMessage(t, "y", 5), packed), "one with a checksum": checksummed(compound(packed)),
	} {
		if _, err := c.Write(labelled(b)); err != nil {
			t.Fatal(err)
		}
		dropped(what)
	}
	if _, err := c.Write(labelled(aliveMessage(t, "z", 5))); err != nil { // memberlist itself turns it away, where there is a border
		t.Fatal(err)
	}
	waittest.Until(t, "a node of too few versions is turned away", func() bool { return strings.Contains(out.String(), "Vsn is not present") })
	b := start(t, Peer{ID: "b"}, Config{Encryption: e, Join: []string{a.Addr()}})
	waittest.Until(t, "a goes on and finds b", func() bool { return find(a.Gossip, "b").State == Alive && find(b.Gossip, "a").State == Alive })
	if len(a.Peers()) != 1 {
		t.Errorf("a has heard of %v", a.Peers())
	}
	if n := strings.Count(out.String(), "dropped an unreadable gossip message"); n != 1 || !strings.Contains(out.String(), "from=127.0.0.1:") {
		t.Errorf("%d lines tell of it, want one with the address: %s", n, out.String())
	}
}

func TestHarmfulAnswersAreDropped(t *testing.T) {
	a := start(t, Peer{ID: "a"}, Config{})
	b := start(t, Peer{ID: "b"}, Config{Join: []string{answerer(t, states(t, "x", 1)), answerer(t, compressed(t, nil)), a.Addr()}})
	waittest.Until(t, "b drops both answers and finds a", func() bool { return b.Dropped() >= 2 && find(b.Gossip, "a").State == Alive })
}

// TestNodesWithoutGuardAreFound lets nodes of this version and of the first find each other, whoever begins. One has a key already.
func TestNodesWithoutGuardAreFound(t *testing.T) {
	a := start(t, Peer{ID: "a"}, Config{})
	old := released(t, "old", nil)
	if _, err := old.Join([]string{a.Addr()}); err != nil {
		t.Fatal(err)
	}
	b := start(t, Peer{ID: "b"}, Config{Encryption: Encryption{Keys: keys(1), TakeClear: true}, Join: []string{old.LocalNode().Address()}})
	for _, n := range []node{a, b} {
		waittest.Until(t, "both others are heard", func() bool { return len(n.Peers()) == 2 && find(n.Gossip, "old").State == Alive })
		if n.Dropped() != 0 {
			t.Errorf("%d sound messages were dropped", n.Dropped())
		}
	}
	waittest.Until(t, "the old one hears them", func() bool { return old.NumMembers() == 3 })
}
