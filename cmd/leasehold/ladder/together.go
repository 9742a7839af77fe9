package ladder

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"
)

// togetherTime is how long each part is measured alone, and again beside others.
const togetherTime = 4 * time.Second

// load is what clients of the measured cluster got in one stretch of togetherTime.
type load struct {
	bulk float64 // messages/s
	udp  paced   // at a quarter of what a node can answer: more would only show what overload does
	told window
}

// everything measures bulk answers under renewals, and then renewals, bulk answers, queries over UDP and subscriptions all at once: each as a
// share of what it is alone.
func (m *benchRun) everything() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	asker, err := m.newAsker()
	if err != nil {
		return err
	}
	renewed, err := asker.bulkUnderRenewals()
	if err != nil {
		return err
	}
	m.note(renewed)
	quiet := load{bulk: renewed.Reference}
	rate, err := udpFlood(m.ctx, asker.server, asker.queries, asker.size, togetherTime)
	if err != nil {
		return err
	}
	asker.rate = rate / 4
	m.Say("alone: bulk answer %s messages/s, UDP up to %s queries/s", number(quiet.bulk), number(rate))
	if quiet.udp, err = asker.udp(); err != nil {
		return err
	}
	if quiet.told, err = asker.subscriptions(); err != nil {
		return err
	}
	m.Say("alone: subscribers, p99 %s ms; renewals begin", number(ms(quiet.told.quantile(99))))
	stop, err := m.renew()
	if err != nil {
		return err
	}
	busy, err := asker.atOnce()
	acknowledged, errStop := stop()
	if err = errors.Join(err, errStop); err != nil {
		return err
	}
	const alone = "the same alone, in this run"
	const all = "everything at once: "
	m.note(row("together.renewals", all+"renewals, acknowledged", acknowledged, "bindings/s", renewalRate, "what was sent"))
	m.note(row("together.bulk", all+"bulk answer on one connection, messages", busy.bulk, "messages/s", quiet.bulk, alone))
	m.note(row("together.udp", all+"UDP, by address, answered", (1-busy.udp.lost)*asker.rate, "queries/s", (1-quiet.udp.lost)*asker.rate, alone))
	m.note(row("together.udp-p99", all+"UDP, by address, p99", busy.udp.ms(99), "ms", quiet.udp.ms(99), alone))
	m.note(row("together.subscriptions", all+"subscribers, acknowledgement to socket, p99", ms(busy.told.quantile(99)), "ms", ms(quiet.told.quantile(99)), alone))
	return nil
}

// renew has the leases of the measured cluster renewed at renewalRate until stop is called, which tells how many were acknowledged a second.
func (m *benchRun) renew() (stop func() (perSecond float64, err error), err error) {
	source, err := m.leases(m.Bindings)
	if err != nil {
		return nil, err
	}
	agent, err := m.agent("ladder", renewing{source})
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

// asker asks the measured cluster in each of the ways that stand beside each other.
type asker struct {
	run     *benchRun
	relays  [][]byte
	queries [][]byte
	server  netip.AddrPort
	size    int
	rate    float64 // of queries over UDP
}

func (m *benchRun) newAsker() (a *asker, err error) {
	a = &asker{run: m}
	if a.relays, err = m.relayIDs(); err != nil {
		return nil, err
	}
	if a.queries, err = m.udpQueries(); err != nil {
		return nil, err
	}
	if a.server, err = netip.ParseAddrPort(m.cluster.Nodes[0].LeasequeryUDP); err != nil {
		return nil, err
	}
	a.size, err = udpAnswer(m.ctx, a.server, a.queries[0])
	return a, err
}

func (a *asker) bulk() (float64, error) {
	s, err := streamRelays(a.run.ctx, dialClear, a.run.cluster.Nodes[0].LeasequeryTCP, a.relays, togetherTime)
	return float64(s.messages) / s.took.Seconds(), err
}

func (a *asker) udp() (paced, error) {
	return udpPaced(a.run.ctx, a.server, a.queries, a.rate, togetherTime)
}

func (a *asker) subscriptions() (window, error) {
	windows, _, err := a.run.follow(a.run.ctx, 1, int(togetherTime/followPace))
	if err != nil {
		return window{}, err
	}
	return windows[0], nil
}

// bulkUnderRenewals measures bulk answers with and without renewals, in turns.
func (a *asker) bulkUnderRenewals() (Row, error) {
	var quiet, busy, renewals samples
	for range turns {
		without, err := a.bulk()
		if err != nil {
			return Row{}, err
		}
		stop, err := a.run.renew()
		if err != nil {
			return Row{}, err
		}
		with, err := a.bulk()
		acknowledged, errStop := stop()
		if err = errors.Join(err, errStop); err != nil {
			return Row{}, err
		}
		quiet, busy, renewals = append(quiet, without), append(busy, with), append(renewals, acknowledged)
	}
	r := row("together.bulk-renewals", fmt.Sprintf("bulk answer under %d renewals/s, messages", renewalRate), busy.mean(), "messages/s", quiet.mean(),
		fmt.Sprintf("the same alone, in turns; %.0f renewals/s were acknowledged", renewals.mean()))
	r.Noise = busy.noise(quiet)
	return r, nil
}

// atOnce asks in all ways at the same time.
func (a *asker) atOnce() (all load, err error) {
	var errs [3]error
	var running sync.WaitGroup
	running.Go(func() { all.bulk, errs[0] = a.bulk() })
	running.Go(func() { all.udp, errs[1] = a.udp() })
	running.Go(func() { all.told, errs[2] = a.subscriptions() })
	running.Wait()
	return all, errors.Join(errs[:]...)
}
