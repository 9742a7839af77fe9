package node

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/fsm"
)

// MetricDrain is how long a planned stop has been under way.
const MetricDrain = "leasehold_drain_seconds"

// drain is the first phase of a planned stop. The node reports that it is not ready, but still answers while virtual addresses and
// requestors move away. It hands over leadership first, so another node leads long before this one refuses anything. drain returns after
// drain.delay, or earlier if a signal arrives or a service fails.
func (n *Process) drain(stopSignals <-chan os.Signal, failed chan *daemon.Service) {
	n.drainBegan.Store(time.Now().UnixNano())
	n.log.Info("drain begins: the node is not ready; answering while addresses move", "delay", n.cfg.Drain.Delay, "timeout", n.cfg.Drain.Timeout)
	n.systemd.Stopping(n.cfg.Drain.Delay + n.cfg.Drain.Timeout + stopMargin)
	n.node.Drain()
	select {
	case <-n.node.Answering():
	default:
		return // nobody was ever answered here, so there is nobody to move
	}
	// Connections stay open during the first half. A requestor that had to reconnect before the address has moved would reach this node again,
	// and its connection would be reset when the address moves.
	for i, half := range []time.Duration{n.cfg.Drain.Delay / 2, n.cfg.Drain.Delay - n.cfg.Drain.Delay/2} {
		if i == 1 {
			for _, s := range n.bulkServers() {
				s.Retire()
			}
		}
		if !n.pauseDrain(half, stopSignals, failed) {
			return
		}
	}
}

// pauseDrain waits for d while the node drains. It returns false if a signal or a failed service ended the wait early.
func (n *Process) pauseDrain(d time.Duration, stopSignals <-chan os.Signal, failed chan *daemon.Service) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-stopSignals:
		n.log.Info("received another signal; no longer waiting for addresses to move")
	case p := <-failed:
		n.handleServiceFailure(p)
	}
	return false
}

// handleServiceFailure begins to stop the node after a service has ended by itself. The error is returned later, by the service's Stop. If
// the state has diverged, running answers are cut off, because they are known to be wrong.
func (n *Process) handleServiceFailure(p *daemon.Service) {
	if p.Err != nil { // a bulk server ends without an error if the node has diverged
		n.log.Error("a part of the node failed; stopping", "part", p.Name, "error", p.Err)
	}
	n.node.DrainAfterFailure()
	if errors.Is(p.Err, fsm.ErrDiverged) {
		n.endAnswers()
	}
}

// endAnswers ends all running answers with QueryTerminated. The node accepts no more connections of requestors.
func (n *Process) endAnswers() {
	over, cancel := context.WithCancel(context.Background())
	cancel()
	var ending sync.WaitGroup
	for _, s := range n.bulkServers() {
		ending.Go(func() { s.Drain(over) })
	}
	ending.Wait()
}

// stopBulk stops accepting bulk queries, and waits up to drain.timeout for running answers. A signal ends these answers at once.
func (n *Process) stopBulk(servers []*daemon.Service, stopSignals <-chan os.Signal) (err error) {
	for _, s := range servers {
		s.Cancel()
	}
	for _, s := range servers {
		select {
		case <-s.Done:
		case <-stopSignals:
			n.log.Info("received another signal; ending running answers with QueryTerminated")
			n.endAnswers()
		}
		err = errors.Join(err, s.Stop())
	}
	return err
}

// stopMargin is the time that a planned stop may take in addition to drain.delay and drain.timeout. It covers closing the answers that were
// cut off, the handover of leadership, pending proposals and a last snapshot.
const stopMargin = 40 * time.Second

// stopAll stops the services in the order that disturbs other machines least. Ingest stops first, because its agents continue at another node
// at once. Then the leasequery servers stop. Then Raft stops, and hands over leadership if this node still leads. The gRPC and HTTP servers
// stop last.
func (n *Process) stopAll(parts services, stopSignals <-chan os.Signal) error {
	n.ingest.Stop()
	var err error
	for _, s := range parts.udp {
		err = errors.Join(err, s.Stop())
	}
	err = errors.Join(err, n.stopBulk(parts.bulk, stopSignals))
	n.log.Info("answers have ended; closing the log", "drained", n.drainDuration().Round(time.Millisecond))
	if parts.tls != nil {
		err = errors.Join(err, parts.tls.Stop())
	}
	err = errors.Join(err, parts.node.Stop(), parts.rpc.Stop(), parts.http.Stop())
	if parts.clusterTLS != nil {
		err = errors.Join(err, parts.clusterTLS.Stop())
	}
	return err
}

// drainDuration returns the time since a planned stop began, or 0 if none has begun.
func (n *Process) drainDuration() time.Duration {
	if at := n.drainBegan.Load(); at != 0 {
		return time.Since(time.Unix(0, at))
	}
	return 0
}

// RegisterDrainMetric registers how long a planned stop of the node has lasted.
func (n *Process) RegisterDrainMetric(r prometheus.Registerer) {
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: MetricDrain, Help: "How long a planned stop has been under way; 0 while none is.",
	}, func() float64 { return n.drainDuration().Seconds() }))
}
