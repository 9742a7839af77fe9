package dev

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/internal/wording"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

const (
	demoReceiveBuffer = 64 << 10        // octets; small, to simulate a relay that reads slowly
	maxCompletionTime = 5 * time.Second // the answer must be complete this soon after the leader is killed
)

// generatedSource returns a source of synthetic leases, all behind one relay.
func (d *demo) generatedSource() (*synthetic.Source, error) {
	return synthetic.New(synthetic.Config{Leases: d.generated, Relays: 1, Seed: 1})
}

func (d *demo) feedGenerated() error {
	source, err := d.generatedSource()
	if err != nil {
		return err
	}
	begin := time.Now()
	agent, err := agent.RunAgent(d.ctx, agent.FeedConfig("generated", d.cluster.GRPC(), 0, slog.New(slog.DiscardHandler), cli.NewProgress(os.Stderr)), source)
	if err != nil {
		return err
	}
	took := time.Since(begin)
	d.logf("%d generated leases behind one relay are acknowledged, %.0f a second", agent.Totals().Leases, float64(agent.Totals().Leases)/took.Seconds())
	return nil
}

// killTheLeader asks the leader for all leases behind the relay, and reads the answer slowly. When half of the answer has come, it kills the
// leader and continues at the other nodes.
func (d *demo) killTheLeader() error {
	source, err := d.generatedSource()
	if err != nil {
		return err
	}
	leader, others, err := d.findLeader()
	if err != nil {
		return err
	}
	q := requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: source.Relay(0).ID, RelayData: true}
	whole := &answerCounter{}
	if err := requestor.QueryAny(d.ctx, others[:1], whole.config(nil), q, whole.add); err != nil {
		return fmt.Errorf("ask %s for everything: %w", others[0], err)
	}
	d.logf("a complete answer is %d clients with %d bindings in %d octets", len(whole.clients), whole.bindings, whole.octets.Load())
	var died time.Time
	broken := &answerCounter{killAt: whole.octets.Load() / 2, kill: func() {
		d.logf("half of the answer has come from the leader, %s: kill -9 %d", leader.Name, leader.PID)
		if err := leader.Kill(); err != nil {
			d.logf("%v", err)
		}
		died, d.killedServer = time.Now(), leader.LeasequeryTCP
	}}
	servers := append([]string{leader.LeasequeryTCP}, others...)
	if err := requestor.QueryAny(d.ctx, servers, broken.config(&leader.LeasequeryTCP), q, broken.add); err != nil {
		return fmt.Errorf("ask again after the leader's death: %w", err)
	}
	took := time.Since(died)
	switch first := broken.leaderOctets.Load(); {
	case died.IsZero() || first >= whole.octets.Load():
		return errors.New("the whole answer had come before the leader was killed")
	case took > maxCompletionTime:
		return fmt.Errorf("the answer was complete %v after the leader's death, want within %v", took, maxCompletionTime)
	default:
		d.logf("the leader's answer ended after %d octets, before LEASEQUERY-DONE", first)
	}
	if err := broken.check(source); err != nil {
		return fmt.Errorf("the answer after the leader's death: %w", err)
	}
	d.logf("the answer is complete elsewhere %.2f s after the leader's death: %d clients, each once", took.Seconds(), len(broken.clients))
	return nil
}

// askTheLastNode kills a second node. The last one must hand over all leases behind the relay, and say that it cannot know whether that is all.
func (d *demo) askTheLastNode() error {
	source, err := d.generatedSource()
	if err != nil {
		return err
	}
	running := slices.DeleteFunc(slices.Clone(d.cluster.Nodes), func(n *localcluster.Node) bool { return n.LeasequeryTCP == d.killedServer })
	second, last := running[0], running[1]
	d.logf("a second node dies, %s: kill -9 %d; %s has no majority", second.Name, second.PID, last.Name)
	if err := second.Kill(); err != nil {
		return err
	}
	q := requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: source.Relay(0).ID, RelayData: true}
	for { // for read.max_staleness, an answer may still be complete
		var answer answerCounter
		err := requestor.QueryAny(d.ctx, []string{last.LeasequeryTCP}, requestor.Config{ClientID: cli.NewDUID(), Stream: true, AcceptPartial: true}, q, answer.add)
		if wrong := answer.check(source); wrong != nil {
			return fmt.Errorf("the answer of the last node: %w", errors.Join(wrong, err))
		}
		if end, ok := errors.AsType[*requestor.StatusError](err); ok && strings.HasPrefix(end.Text, wording.PartialAnswer) {
			d.logf("%s alone hands over all %d clients, each once, and adds: %s", last.Name, len(answer.clients), end.Text)
			return nil
		}
		if err != nil {
			return fmt.Errorf("ask the last node: %w", err)
		}
	}
}

// findLeader returns the leader, and the leasequery addresses of the other nodes.
func (d *demo) findLeader() (leader *localcluster.Node, others []string, err error) {
	call := cli.AdminCall{Cluster: d.cluster.GRPC(), Timeout: 10 * time.Second}
	name := ""
	err = call.Do(d.ctx, func(ctx context.Context, admin adminv1.AdminClient) error {
		r, err := admin.Status(ctx, &adminv1.StatusRequest{})
		name = r.GetLeader()
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("find the leader: %w", err)
	}
	for _, n := range d.cluster.Nodes {
		if n.Name == name {
			leader = n
		} else {
			others = append(others, n.LeasequeryTCP)
		}
	}
	if leader == nil {
		return nil, nil, fmt.Errorf("find the leader: there is none among %s", d.cluster.Describe())
	}
	return leader, others, nil
}

// answerCounter counts the octets of an answer as they arrive. When the answer is complete, it also collects the clients.
type answerCounter struct {
	clients      []string // DUIDs, in the order of the answer
	bindings     int
	octets       atomic.Int64 // octets read from all connections
	leaderOctets atomic.Int64 // octets read from the leader that will be killed
	killAt       int64        // kill is called when leaderOctets reaches this value
	kill         func()
}

// config returns the configuration of a requestor that reads slowly and counts the octets. first is the address of the server that will be
// killed, or nil.
func (t *answerCounter) config(first *string) requestor.Config {
	return requestor.Config{ClientID: cli.NewDUID(), ReceiveBuffer: demoReceiveBuffer, Dial: func(ctx context.Context, server string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", server)
		if err != nil {
			return nil, err
		}
		if err := conn.(*net.TCPConn).SetReadBuffer(demoReceiveBuffer); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return &countedConn{Conn: conn, answerCounter: t, toLeader: first != nil && server == *first}, nil
	}}
}

func (t *answerCounter) add(c *requestor.Client) error {
	t.clients = append(t.clients, string(c.DUID))
	t.bindings += len(c.Addresses) + len(c.Prefixes)
	return nil
}

// check returns an error unless the answer has every generated client exactly once.
func (t *answerCounter) check(source *synthetic.Source) error {
	want := make([]string, 0, source.Clients())
	for i := range source.Clients() {
		want = append(want, string(source.Client(i).DUID))
	}
	got := slices.Sorted(slices.Values(t.clients))
	slices.Sort(want)
	if d := len(got) - len(slices.Compact(slices.Clone(got))); d > 0 {
		return fmt.Errorf("%d clients came twice", d)
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("%d clients came, %d were generated, and they are not the same", len(got), len(want))
	}
	return nil
}

// countedConn counts the octets that are read, and kills the leader in the middle of its answer.
type countedConn struct {
	net.Conn
	answerCounter *answerCounter
	toLeader      bool
}

// Read reads an answer, counts its octets, and kills the demo's leader once enough has come.
func (c *countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.answerCounter.octets.Add(int64(n))
	if !c.toLeader {
		return n, err
	}
	if read := c.answerCounter.leaderOctets.Add(int64(n)); c.answerCounter.kill != nil && read >= c.answerCounter.killAt {
		kill := c.answerCounter.kill
		c.answerCounter.kill = nil
		kill()
	}
	return n, err
}
