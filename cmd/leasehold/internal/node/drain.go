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

// drain is what a planned stop spends before anything is refused: the node is not ready, and answers as before while virtual
// addresses and requestors move. Leadership goes first, so that by the time that anything is refused here another node has long
// led. It ends after drain.delay, or sooner when hurry or failed say so.
func (n *Process) drain(hurry <-chan os.Signal, failed chan *daemon.Service) {
	n.drainBegan.Store(time.Now().UnixNano())
	n.log.Info("drain begins: the node is not ready; answering while addresses move", "delay", n.cfg.Drain.Delay, "timeout", n.cfg.Drain.Timeout)
	n.systemd.Stopping(n.cfg.Drain.Delay + n.cfg.Drain.Timeout + stopMargin)
	n.node.Drain()
	select {
	case <-n.node.Ready():
	default:
		return // nobody was ever answered here, so there is nobody to move
	}
	// Connections are kept at first: whoever were made to connect again before the address has moved would come back here, and be
	// reset when it moves.
	for i, half := range []time.Duration{n.cfg.Drain.Delay / 2, n.cfg.Drain.Delay - n.cfg.Drain.Delay/2} {
		if i == 1 {
			for _, s := range n.bulkServers() {
				s.Retire()
			}
		}
		if !n.pauseDrain(half, hurry, failed) {
			return
		}
	}
}

// pauseDrain waits for d while the node drains; false when hurry or failed ended it.
func (n *Process) pauseDrain(d time.Duration, hurry <-chan os.Signal, failed chan *daemon.Service) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-hurry:
		n.log.Info("received another signal; no longer waiting for addresses to move")
	case p := <-failed:
		n.serviceFailed(p)
	}
	return false
}

// serviceFailed is what follows when a part of the node's process ends by itself: whoever stops the part tells its error.
// Answers of a state that is known to be wrong are not let end.
func (n *Process) serviceFailed(p *daemon.Service) {
	if p.Err != nil { // answers that were ended because the node has diverged end without one
		n.log.Error("a part of the node failed; stopping", "part", p.Name, "error", p.Err)
	}
	n.node.Drain()
	if errors.Is(p.Err, fsm.ErrDiverged) {
		n.endAnswers()
	}
}

// endAnswers ends every answer that runs on the node with QueryTerminated, and accepts nobody any more.
func (n *Process) endAnswers() {
	over, cancel := context.WithCancel(context.Background())
	cancel()
	var ending sync.WaitGroup
	for _, s := range n.bulkServers() {
		ending.Go(func() { s.Drain(over) })
	}
	ending.Wait()
}

// stopBulk stops accepting bulk queries, as the node stops, and lets running answers end, for drain.timeout or until hurry
// says that they must end now.
func (n *Process) stopBulk(servers []*daemon.Service, hurry <-chan os.Signal) (err error) {
	for _, s := range servers {
		s.Cancel()
	}
	for _, s := range servers {
		select {
		case <-s.Done:
		case <-hurry:
			n.log.Info("received another signal; ending running answers with QueryTerminated")
			n.endAnswers()
		}
		err = errors.Join(err, s.Stop())
	}
	return err
}

// stopMargin is what a planned stop may take beside drain.delay and drain.timeout: the end of broken-off answers, the handover
// of leadership, proposals under way and a last snapshot.
const stopMargin = 40 * time.Second

// stopAll ends the parts in the order in which others notice least: ingest, whose feeders go on at another node at once,
// answers, then the log, and leadership if nobody wanted it before, then what others ask this node through.
func (n *Process) stopAll(parts services, hurry <-chan os.Signal) error {
	n.ingest.Stop()
	var err error
	for _, s := range parts.udp {
		err = errors.Join(err, s.Stop())
	}
	err = errors.Join(err, n.stopBulk(parts.bulk, hurry))
	n.log.Info("answers have ended; closing the log", "drained", n.drained().Round(time.Millisecond))
	if parts.tls != nil {
		err = errors.Join(err, parts.tls.Stop())
	}
	err = errors.Join(err, parts.node.Stop(), parts.rpc.Stop(), parts.http.Stop())
	if parts.clusterTLS != nil {
		err = errors.Join(err, parts.clusterTLS.Stop())
	}
	return err
}

// drained tells how long a planned stop of the node has been under way; 0 without one.
func (n *Process) drained() time.Duration {
	if at := n.drainBegan.Load(); at != 0 {
		return time.Since(time.Unix(0, at))
	}
	return 0
}

// RegisterDrainMetric registers how long a planned stop of the node has lasted.
func (n *Process) RegisterDrainMetric(r prometheus.Registerer) {
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: MetricDrain, Help: "How long a planned stop has been under way; 0 while none is.",
	}, func() float64 { return n.drained().Seconds() }))
}
