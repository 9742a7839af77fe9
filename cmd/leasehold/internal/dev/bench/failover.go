package bench

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

const (
	failoverBindings = 2000            // small, so that the election is measured and not the size of the answer
	failoverRounds   = 5               // number of measurements for each build and for each kind of failure (killed, frozen)
	failoverLed      = 3 * time.Second // minimum time in office before the leader is stopped; followers wait longer for a newly elected leader
	failoverPace     = 5 * time.Millisecond
	failoverQueries  = 800 // number of UDP queries to each follower, one every failoverPace; together they outlast a normal Raft election
)

// measureFailover measures what relays notice when the leader is lost. The reference is the binary of --against. Without that flag, the reference
// is this binary with the Raft probes turned off.
func (m *benchRun) measureFailover() error {
	builds, reference := m.builds()
	if len(builds) == 1 {
		builds, reference = append(builds, m.Config), "the same with raft.probe_misses: 0, in turns"
		builds[1].set = []string{"raft.probe_misses=0"}
	}
	var killed, frozen [2]samples
	var unanswered [2]float64
	err := alternateBuilds(m.ctx, builds, failoverBindings, 2*failoverRounds+turns, func(c *benchRun, which, round int) error {
		who := []string{"this build", "the reference"}[which]
		if round >= 2*failoverRounds {
			n, err := c.killUnderQueries()
			if err == nil {
				m.Say("%s: leader killed, %d queries over UDP without an answer", who, n)
				unanswered[which] += float64(n)
			}
			return err
		}
		how, lose, times := "killed", (*localcluster.Node).Kill, &killed[which]
		if round >= failoverRounds {
			how, lose, times = "frozen", (*localcluster.Node).Freeze, &frozen[which]
		}
		took, err := c.answerWithoutLeader(lose)
		if err == nil {
			m.Say("%s: leader %s, both answers after %s ms", who, how, formatNumber(ms(took)))
			*times = append(*times, ms(took))
		}
		return err
	})
	if err != nil {
		return err
	}
	m.note(medianRow("failover.killed", "leader killed, until both followers have answered completely", "ms", killed, reference))
	m.note(medianRow("failover.frozen", "leader frozen, until both followers have answered completely", "ms", frozen, reference))
	name := fmt.Sprintf("leader killed %d times, unanswered of %d queries over UDP", turns, turns*(benchNodes-1)*failoverQueries)
	m.note(row("failover.udp", name, unanswered[0], "queries", unanswered[1], reference))
	return nil
}

// awaitRoles waits until all nodes are ready and the leader is stable, and returns the leader and the followers.
func (m *benchRun) awaitRoles() (leader *localcluster.Node, followers []*localcluster.Node, err error) {
	i, err := m.awaitStableLeader(failoverLed)
	if err != nil {
		return nil, nil, err
	}
	nodes := m.cluster.Nodes
	return nodes[i], []*localcluster.Node{nodes[(i+1)%benchNodes], nodes[(i+2)%benchNodes]}, nil
}

// reviveNode restarts a killed node, or resumes a frozen one. It waits until the cluster is ready again, so that the recovery does not disturb
// the measurement of the other build.
func (m *benchRun) reviveNode(n *localcluster.Node) (err error) {
	if n.Running() {
		err = n.Signal(syscall.SIGCONT)
	} else {
		err = n.Start()
	}
	if err == nil {
		_, err = m.awaitStableLeader(0)
	}
	return err
}

// answerWithoutLeader returns the time from the loss of the leader until both followers have given a complete bulk answer. The one that is
// elected answers sooner than the other, so the time of only one would depend on who wins.
func (m *benchRun) answerWithoutLeader(lose func(*localcluster.Node) error) (time.Duration, error) {
	leader, followers, err := m.awaitRoles()
	if err != nil {
		return 0, err
	}
	relays, err := m.relayIDs()
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(m.ctx, time.Minute)
	defer cancel()
	begin := time.Now()
	if err := lose(leader); err != nil {
		return 0, err
	}
	asking, ctx := errgroup.WithContext(ctx)
	for _, n := range followers {
		asking.Go(func() error { return awaitClients(ctx, n, relays[0]) })
	}
	if err := asking.Wait(); err != nil {
		return 0, err
	}
	took := time.Since(begin)
	return took, m.reviveNode(leader)
}

// awaitClients asks a node for a relay's clients, until it gives a complete answer that is not empty.
func awaitClients(ctx context.Context, n *localcluster.Node, relayID []byte) error {
	for {
		clients, err := countClients(ctx, n, relayID)
		if err == nil && clients > 0 {
			return nil
		}
		if over := wait(ctx, failoverPace); over != nil {
			return fmt.Errorf("ask %s for a relay's clients after the loss of the leader: %w", n.Name, errors.Join(over, err))
		}
	}
}

// killUnderQueries kills the leader while the followers get queries over UDP, and returns how many of these were not answered.
func (m *benchRun) killUnderQueries() (unanswered int, err error) {
	leader, followers, err := m.awaitRoles()
	if err != nil {
		return 0, err
	}
	queries, err := m.udpQueries()
	if err != nil {
		return 0, err
	}
	asking, ctx := errgroup.WithContext(m.ctx)
	lost := make([]int, len(followers))
	for i, n := range followers {
		asking.Go(func() (err error) {
			lost[i], err = askOnceEach(ctx, n.LeasequeryUDP, queries[:failoverQueries])
			return err
		})
	}
	asking.Go(func() error {
		if err := wait(ctx, 50*failoverPace); err != nil {
			return err
		}
		return leader.Kill()
	})
	if err := asking.Wait(); err != nil {
		return 0, err
	}
	return lost[0] + lost[1], m.reviveNode(leader)
}

// askOnceEach sends one query every failoverPace, without waiting for answers. It returns how many queries got no answer with client data.
func askOnceEach(ctx context.Context, address string, queries [][]byte) (unanswered int, err error) {
	server, err := netip.ParseAddrPort(address)
	if err != nil {
		return 0, err
	}
	c, err := newUDPClient(ctx, server)
	if err != nil {
		return 0, err
	}
	defer c.conn.Close()
	answered := make(map[dhcpv6.TransactionID]bool)
	begin := time.Now()
	for i, query := range queries {
		c.send(query)
		if err := errors.Join(c.flush(), c.collectAnswers(answered, len(queries), begin.Add(time.Duration(i+1)*failoverPace)), ctx.Err()); err != nil {
			return 0, err
		}
	}
	err = c.collectAnswers(answered, len(queries), time.Now().Add(time.Second)) // udp.hold: no node keeps a query for longer
	return len(queries) - len(answered), err
}

// collectAnswers reads answers, and records the transaction-id of each answer with client data in the map answered. It returns when the map has as
// many entries as the argument all, or when the deadline until has passed.
func (c *udpClient) collectAnswers(answered map[dhcpv6.TransactionID]bool, all int, until time.Time) error {
	for len(answered) < all {
		n, err := c.read(time.Until(until))
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if err != nil {
			return fmt.Errorf("read answers over UDP: %w", err)
		}
		for i := range n {
			if m, err := dhcpv6.ParseMessage(c.in.At(i).Octets); err == nil {
				if _, ok := m.Options.First(dhcpv6.OptionClientData); ok {
					answered[m.TransactionID] = true
				}
			}
		}
	}
	return nil
}
