package bench

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
)

// togetherTime is the duration of each measurement in measureTogether, for one kind of load alone or for several kinds at once.
const togetherTime = 4 * time.Second

// loadResult holds what clients measured in one period of togetherTime.
type loadResult struct {
	bulk        float64     // messages/s
	udp         pacedResult // measured at a quarter of a node's highest rate, because a higher rate would only measure overload
	subscribers window
	busy        float64 // share of the machine's processors that the nodes and the clients used, in percent
}

// measureTogether measures bulk answers under renewals. Then it measures renewals, bulk answers, queries over UDP and subscriptions all at
// once. The reference of each figure is the same load alone.
func (m *benchRun) measureTogether() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	generator, err := m.newLoadGenerator()
	if err != nil {
		return err
	}
	rate, err := udpFlood(m.ctx, generator.server, generator.queries, generator.size, togetherTime)
	if err != nil {
		return err
	}
	generator.rate = rate / 4
	m.Say("alone: UDP up to %s queries/s", formatNumber(rate))
	return m.inTurns(generator.turn)
}

// turn measures each kind of query alone, and then under renewals.
func (a *loadGenerator) turn() (_ []Row, err error) {
	quiet := loadResult{}
	if quiet.udp, err = a.udp(); err != nil {
		return nil, err
	}
	if quiet.subscribers, err = a.subscriptions(); err != nil {
		return nil, err
	}
	if quiet.bulk, err = a.bulk(); err != nil {
		return nil, err
	}
	a.run.Say("alone: bulk answer %s messages/s; subscribers, p99 %s ms; renewals begin", formatNumber(quiet.bulk), formatNumber(ms(quiet.subscribers.quantile(99))))
	stop, err := a.run.startRenewals()
	if err != nil {
		return nil, err
	}
	mixed, err := a.underRenewals()
	acknowledged, errStop := stop()
	if err = errors.Join(err, errStop); err != nil {
		return nil, err
	}
	renewed, busy := mixed.bulk, mixed.all
	const alone, all = "the same alone, in this run", "everything at once: "
	return []Row{
		row("together.bulk-renewals", fmt.Sprintf("bulk answer under %d renewals/s, messages", renewalRate), renewed, "messages/s", quiet.bulk, alone),
		row("together.renewals", all+"renewals, acknowledged", acknowledged, "bindings/s", renewalRate, "what was sent"),
		row("together.bulk", all+"bulk answer on one connection, messages", busy.bulk, "messages/s", quiet.bulk, alone),
		row("together.udp", all+"UDP, by address, answered", (1-busy.udp.lost)*a.rate, "queries/s", (1-quiet.udp.lost)*a.rate, alone),
		row("together.udp-p99", all+"UDP, by address, p99", busy.udp.ms(99), "ms", quiet.udp.ms(99), alone),
		row("together.subscriptions", all+"subscribers, acknowledgement to socket, p99", ms(busy.subscribers.quantile(99)), "ms", ms(quiet.subscribers.quantile(99)), alone),
		row("together.udp-p99-no-subscribers", "everything but subscribers: UDP, by address, p99", mixed.noSubscribers.udp.ms(99), "ms", quiet.udp.ms(99), alone),
		row("together.udp-p99-no-bulk", "everything but bulk answers: UDP, by address, p99", mixed.noBulk.udp.ms(99), "ms", quiet.udp.ms(99), alone),
		row("together.processors", "everything but bulk answers: nodes and clients take", mixed.noBulk.busy, "% of all cores", 0,
			"near 100 the machine is overloaded, and the times above are those of queues"),
	}, nil
}

// startRenewals renews the cluster's leases at renewalRate until stop is called. stop returns how many renewals were acknowledged in a second.
func (m *benchRun) startRenewals() (stop func() (perSecond float64, err error), err error) {
	source, err := m.leases(m.Bindings)
	if err != nil {
		return nil, err
	}
	agent, err := m.agent("ladder", renewalSource{source})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(m.ctx)
	ended := make(chan error, 1)
	go func() { ended <- agent.Run(ctx) }()
	return func() (float64, error) {
		t := agent.Totals()
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) || m.ctx.Err() != nil {
			return 0, errors.Join(err, m.ctx.Err())
		}
		return float64(t.Leases) / t.Duration.Seconds(), nil
	}, nil
}

// loadGenerator sends bulk queries, queries over UDP and subscriptions to the cluster.
type loadGenerator struct {
	run     *benchRun
	relays  [][]byte
	queries [][]byte
	server  netip.AddrPort
	size    int
	rate    float64 // queries a second over UDP
}

func (m *benchRun) newLoadGenerator() (a *loadGenerator, err error) {
	a = &loadGenerator{run: m}
	if a.relays, err = m.relayIDs(); err != nil {
		return nil, err
	}
	if a.queries, err = m.udpQueries(); err != nil {
		return nil, err
	}
	if a.server, err = netip.ParseAddrPort(m.cluster.Nodes[0].LeasequeryUDP); err != nil {
		return nil, err
	}
	a.size, err = udpAnswerSize(m.ctx, a.server, a.queries[0])
	return a, err
}

func (a *loadGenerator) bulk() (float64, error) {
	s, err := streamRelays(a.run.ctx, dialClear, a.run.cluster.Nodes[0].LeasequeryTCP, a.relays, togetherTime)
	return float64(s.messages) / s.took.Seconds(), err
}

func (a *loadGenerator) udp() (pacedResult, error) {
	return udpPaced(a.run.ctx, a.server, a.queries, a.rate, togetherTime)
}

func (a *loadGenerator) subscriptions() (window, error) {
	windows, _, err := a.run.follow(a.run.ctx, 1, int(togetherTime/followPace))
	if err != nil {
		return window{}, err
	}
	return windows[0], nil
}

// mixes holds the results for several combinations of clients, all measured while leases were renewed.
type mixes struct {
	bulk                       float64    // rate of bulk answers in messages/s, with no other clients
	all, noBulk, noSubscribers loadResult // with all kinds of clients, and with one kind left out; this shows which kind delays the others
}

// underRenewals measures bulk answers alone, and then three combinations of clients. The caller keeps renewals running meanwhile.
func (a *loadGenerator) underRenewals() (m mixes, err error) {
	if m.bulk, err = a.bulk(); err != nil {
		return m, err
	}
	if m.noSubscribers, err = a.mix(true, false); err != nil {
		return m, err
	}
	if m.noBulk, err = a.mix(false, true); err != nil {
		return m, err
	}
	m.all, err = a.mix(true, true)
	return m, err
}

// mix measures queries over UDP, at the same time as bulk answers, subscriptions or both.
func (a *loadGenerator) mix(bulk, subscriptions bool) (l loadResult, err error) {
	var errs [4]error
	var running sync.WaitGroup
	if bulk {
		running.Go(func() { l.bulk, errs[0] = a.bulk() })
	}
	if subscriptions {
		running.Go(func() { l.subscribers, errs[1] = a.subscriptions() })
	}
	running.Go(func() { l.udp, errs[2] = a.udp() })
	l.busy, errs[3] = a.busy()
	running.Wait()
	return l, errors.Join(errs[:]...)
}

// busy returns the share of the machine's processors, in percent, that the nodes and this process use during togetherTime.
func (a *loadGenerator) busy() (percent float64, err error) {
	processor, err := newMeter(append([]*localcluster.Node{{PID: os.Getpid()}}, a.run.cluster.Nodes...)...)
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	if err := wait(a.run.ctx, togetherTime); err != nil {
		return 0, err
	}
	spent, err := processor.spent()
	return 100 * spent.Seconds() / time.Since(begin).Seconds() / float64(runtime.NumCPU()), err
}
