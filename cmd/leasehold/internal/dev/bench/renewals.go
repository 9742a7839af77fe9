package bench

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// measureRenewals sends all leases again with newer transactions, as when every client renews.
func (m *benchRun) measureRenewals() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	source, err := m.leases(m.Bindings)
	if err != nil {
		return err
	}
	entry, err := logEntry(source, bareEntryBindings)
	if err != nil {
		return err
	}
	bare, err := measureBareRaft(m.ctx, filepath.Join(m.Dir, "bare-renewals"), entry, referenceTime)
	if err != nil {
		return err
	}
	processor, err := newMeter(m.cluster.Nodes...)
	if err != nil {
		return err
	}
	took, err := m.feed(m.ctx, "ladder", &leaseRange{source: source})
	if err != nil {
		return err
	}
	each, err := processor.microsPerItem(float64(m.Bindings))
	if err != nil {
		return err
	}
	r := row("renewals", "renewals, three nodes, fsync, acknowledged by a majority", float64(m.Bindings)/took.Seconds(), "bindings/s", bare,
		fmt.Sprintf("bare raft with the same entries, of %d octets for %d bindings", len(entry), bareEntryBindings))
	m.note(r.withProcessorTime(each, m.step))
	return nil
}

// logEntry returns the Raft log entry that the nodes would write for the first n generated leases.
func logEntry(source *synthetic.Source, n int) ([]byte, error) {
	changes := make([]fsm.Change, 0, n)
	for i := range n / 2 {
		c := source.Client(i)
		relay := source.Relay(c.Relay)
		options, err := relayOptions(c, relay)
		if err != nil {
			return nil, err
		}
		b := binding.Binding{Kind: binding.NA, Prefix: netip.PrefixFrom(c.Address, 128), DUID: c.DUID, IAID: c.IAID, Preferred: 43200, Valid: 86400,
			Chain: binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: relay.Link, Peer: c.Peer, Options: options}})}
		changes = append(changes, fsm.Change{Event: binding.Upsert, Binding: b})
		b.Kind, b.Prefix = binding.PD, c.Prefix
		changes = append(changes, fsm.Change{Event: binding.Upsert, Binding: b})
	}
	entry, err := fsm.AppendChanges(nil, fsm.Session{Source: "ladder", Epoch: 1, Sequence: 1}, changes)
	if err != nil {
		return nil, fmt.Errorf("make a log entry: %w", err)
	}
	return entry, nil
}

// relayOptions returns the options that a generated client's relay adds.
func relayOptions(c synthetic.Client, relay synthetic.Relay) (options []byte, err error) {
	for _, o := range []struct {
		code  dhcpv6.OptionCode
		value []byte
	}{{dhcpv6.OptionInterfaceID, c.InterfaceID}, {dhcpv6.OptionRemoteID, c.RemoteID}, {dhcpv6.OptionRelayID, relay.ID}} {
		if options, err = dhcpv6.AppendOption(options, o.code, o.value); err != nil {
			return nil, err
		}
	}
	return options, nil
}

const (
	renewalRate  = 14_000                // renewals per second, as from ten million bindings with lifetimes of 24 minutes
	renewalPause = 10 * time.Millisecond // time between two batches
)

// renewalSource sends the generated leases again and again at renewalRate, until ctx ends.
type renewalSource struct{ source *synthetic.Source }

// Run renews the benchmark's leases.
func (r renewalSource) Run(ctx context.Context, sink feed.Sink) error {
	s := &pacedSink{Sink: sink, begin: time.Now()}
	for {
		if err := r.source.Run(ctx, s); err != nil {
			return err
		}
	}
}

// pacedSink limits the changes to renewalRate a second.
type pacedSink struct {
	rangeSink
	begin time.Time
	sent  int
}

// Change sends a renewal. After the last renewal of a batch, it waits until the next batch is due.
func (s *pacedSink) Change(ctx context.Context, c *ingestv1.Change) error {
	if err := s.Sink.Change(ctx, c); err != nil {
		return err
	}
	s.sent++
	if s.sent%int(renewalRate*renewalPause/time.Second) != 0 {
		return nil
	}
	if err := s.Flush(ctx); err != nil {
		return err
	}
	wait := time.NewTimer(time.Until(s.begin.Add(time.Duration(s.sent) * time.Second / renewalRate)))
	defer wait.Stop()
	select {
	case <-wait.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
