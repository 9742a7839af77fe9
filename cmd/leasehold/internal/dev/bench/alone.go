package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// aloneFigures holds what was measured of a node that starts alone: seconds, and megabytes of resident memory.
type aloneFigures struct{ answer, usual, memory, peak, rejoined samples }

// measureAlone measures a node that starts without the others, from a snapshot and a log that renews every binding. It also measures ordinary
// starts, which must not pay for that ability. Only those have the binary of --against as their reference: it may give no partial answers.
func (m *benchRun) measureAlone() error {
	builds, reference := m.builds()
	var fromSnapshot, fromLog [2]samples
	var f aloneFigures
	err := alternateBuilds(m.ctx, builds, m.Bindings/2, turns, func(c *benchRun, which, _ int) error {
		if err := c.takeSnapshots(); err != nil {
			return err
		}
		if err := c.timeRestart(&fromSnapshot[which]); err != nil {
			return err
		}
		source, err := c.leases(c.Bindings)
		if err != nil {
			return err
		}
		if _, err := c.feed(c.ctx, "ladder", &leaseRange{source: source}); err != nil {
			return err
		}
		if which == 0 {
			if err := c.startAlone(&f); err != nil {
				return err
			}
		}
		return c.timeRestart(&fromLog[which])
	})
	if err != nil {
		return err
	}
	const usual = "the same node before it was killed"
	m.note(medianRow("alone.answer", fmt.Sprintf("a node starts alone with %d bindings, until a relay has its clients", m.Bindings/2), "s",
		[2]samples{f.answer, fromLog[0]}, "all nodes start, until they are ready"))
	m.note(medianRow("alone.memory", "memory of that node after its answer", "MB", [2]samples{f.memory, f.usual}, usual))
	m.note(medianRow("alone.peak", "its peak until then", "MB", [2]samples{f.peak, f.usual}, usual))
	m.note(medianRow("alone.rejoined", "its peak until the others are back and all are ready", "MB", [2]samples{f.rejoined, f.usual}, usual))
	m.note(medianRow("alone.snapshot", "all nodes start from a snapshot, until they are ready", "s", fromSnapshot, reference))
	m.note(medianRow("alone.log", "all nodes start from a snapshot and a log, until they are ready", "s", fromLog, reference))
	return nil
}

// timeRestart kills all nodes, starts them, and adds the seconds until they are ready to times.
func (m *benchRun) timeRestart(times *samples) error {
	if err := m.killNodes(); err != nil {
		return err
	}
	begin := time.Now()
	if err := m.cluster.Start(m.ctx); err != nil {
		return err
	}
	*times = append(*times, time.Since(begin).Seconds())
	_, err := m.awaitStableLeader(0)
	return err
}

// startAlone kills all nodes, and starts one. When that has given a relay as many clients as before, it starts the others.
func (m *benchRun) startAlone(f *aloneFigures) error {
	ctx, cancel := context.WithTimeout(m.ctx, 5*time.Minute)
	defer cancel()
	n := m.cluster.Nodes[(m.led.leader+1)%benchNodes] // a leader's memory would be too kind a reference
	noteMemory := func(field string, to *samples) error {
		octets, err := readMemory(n.PID, field)
		*to = append(*to, float64(octets)/1e6)
		return err
	}
	relays, err := m.relayIDs()
	if err != nil {
		return err
	}
	want, err := countClients(ctx, n, relays[0])
	if err := errors.Join(err, noteMemory(memoryNow, &f.usual), m.killNodes()); err != nil {
		return err
	}
	begin := time.Now()
	if err := n.Start(); err != nil {
		return err
	}
	for {
		got, err := countClients(ctx, n, relays[0])
		if got == want {
			break
		}
		if over := wait(ctx, 50*time.Millisecond); over != nil {
			return fmt.Errorf("%s alone gives %d of %d clients: %w", n.Name, got, want, errors.Join(over, err))
		}
	}
	f.answer = append(f.answer, time.Since(begin).Seconds())
	m.Say("%s alone has answered after %s s", n.Name, formatNumber(time.Since(begin).Seconds()))
	err = errors.Join(noteMemory(memoryNow, &f.memory), noteMemory(memoryPeak, &f.peak))
	for _, other := range m.cluster.Nodes {
		if other != n {
			err = errors.Join(err, other.Start())
		}
	}
	return errors.Join(err, m.cluster.AwaitReady(ctx), noteMemory(memoryPeak, &f.rejoined))
}

// countClients asks a node once for a relay's clients. It also counts those of an answer that ends with an error.
func countClients(ctx context.Context, n *localcluster.Node, relayID []byte) (clients int, err error) {
	err = requestor.QueryAny(ctx, []string{n.LeasequeryTCP}, requestor.Config{ClientID: requestorID(), Rounds: 1, Stream: true, AcceptPartial: true},
		requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: relayID}, func(*requestor.Client) error { clients++; return nil })
	return clients, err
}

// takeSnapshots makes each node write a snapshot. The node that is asked for one keeps it, too.
func (m *benchRun) takeSnapshots() error {
	for _, n := range m.cluster.Nodes {
		if err := exec.CommandContext(m.ctx, m.Binary, "snapshot", "save", "-", "--cluster", n.GRPC, "--cluster-cert=").Run(); err != nil {
			return fmt.Errorf("take a snapshot on %s: %w", n.Name, err)
		}
	}
	return nil
}
