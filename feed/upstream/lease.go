package upstream

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

var (
	errTime    = errors.New("its last transaction was before 1970")
	errOptions = errors.New("client options skipped: too large")
	errRelay   = errors.New("relay data skipped: its options are larger than a message")
)

// maxLevelOptions is the maximum size of a relay message's options, in octets: that of a UDP datagram.
const maxLevelOptions = 1<<16 - 1

// validateBinding returns an error if the cluster would not store the binding.
func validateBinding(p netip.Prefix, delegated bool, duid []byte) error {
	b := binding.Binding{Kind: binding.NA, Prefix: p, DUID: duid, Valid: 1}
	if delegated {
		b.Kind = binding.PD
	}
	return b.Validate()
}

// change holds an ingestv1.Change and its buffers. They are reused for each binding.
type change struct {
	message ingestv1.Change
	lease   *ingestv1.Change_Upsert
	ending  *ingestv1.Change_End
	levels  []*ingestv1.RelayLevel
	octets  []byte // buffer for the addresses
	options []byte
	relayed []byte // buffer for the options of the relays
}

func newChange() *change {
	return &change{lease: &ingestv1.Change_Upsert{Upsert: new(ingestv1.Lease)}, ending: &ingestv1.Change_End{End: new(ingestv1.End)}}
}

// upsert returns the change that sends a binding. The result aliases m, and is valid until the next call of upsert or end.
func (c *change) upsert(t *changeWriter, m *message, p bindingKey, e *entry) *ingestv1.Change {
	l := c.lease.Upsert
	c.octets = c.octets[:0]
	l.Kind, l.Address, l.PrefixLength = kindOf(p), c.address(p.prefix().Addr()), uint32(p.bits)
	l.Duid, l.Preferred, l.Valid, l.Stamp = m.DUID, e.preferred, e.valid, uint32(e.last)
	l.AgeMs = age(t.sink.Now(), m, e.last)
	l.LinkName = t.source.config.linkName(e.link)
	var err error
	if l.Options, err = c.clientOptions(m.Options, t.source.config.Options); err != nil {
		t.source.refuse(m.Client, p.prefix(), err)
	}
	l.RelaySender, l.Relays = nil, nil
	if m.HasRelay {
		if err := c.relays(l, &m.Relay); err != nil {
			t.source.refuse(m.Client, p.prefix(), err)
		}
	}
	c.message.Change = c.lease
	return &c.message
}

// end returns the change that ends a binding at the time at, in seconds on the server's clock.
func (c *change) end(t *changeWriter, m *message, p bindingKey, old *entry, at int64) *ingestv1.Change {
	c.octets = c.octets[:0]
	e := c.ending.End
	e.Kind, e.Address, e.PrefixLength, e.Duid = kindOf(p), c.address(p.prefix().Addr()), uint32(p.bits), m.DUID
	e.Reason = ingestv1.Reason_REASON_DELETED
	e.AgeMs = age(t.sink.Now(), m, at)
	c.message.Change = c.ending
	return &c.message
}

func kindOf(p bindingKey) ingestv1.Kind {
	if p.delegated {
		return ingestv1.Kind_KIND_PD
	}
	return ingestv1.Kind_KIND_NA
}

// age returns the age of an event at the local time now, in milliseconds. The argument at is the event's time, in seconds on the server's clock.
func age(now time.Time, m *message, at int64) int64 { return now.UnixMilli() + m.skew - at*1000 }

func (c *change) address(a netip.Addr) []byte {
	octets := a.As16()
	c.octets = append(c.octets, octets[:]...)
	return c.octets[len(c.octets)-16 : len(c.octets) : len(c.octets)]
}

// clientOptions encodes those of the client's options that were requested.
func (c *change) clientOptions(options []requestor.Option, asked []dhcpv6.OptionCode) ([]byte, error) {
	c.options = c.options[:0]
	for _, o := range options {
		if !slices.Contains(asked, o.Code) {
			continue
		}
		out, err := dhcpv6.AppendOption(c.options, o.Code, o.Data)
		if err != nil || len(out) > binding.MaxOptions {
			return c.options, errOptions
		}
		c.options = out
	}
	return c.options, nil
}

// relays copies the reported relay chain into l.
func (c *change) relays(l *ingestv1.Lease, r *requestor.Relay) error {
	c.relayed = c.relayed[:0]
	for len(c.levels) < len(r.Levels) {
		c.levels = append(c.levels, new(ingestv1.RelayLevel))
	}
	for i := range r.Levels {
		from, level := len(c.relayed), &r.Levels[i]
		for _, o := range level.Options {
			out, err := dhcpv6.AppendOption(c.relayed, o.Code, o.Data)
			if err != nil || len(out)-from > maxLevelOptions {
				return errRelay
			}
			c.relayed = out
		}
		into := c.levels[i]
		into.HopCount, into.LinkAddress, into.PeerAddress = uint32(level.HopCount), c.address(level.Link), c.address(level.Peer)
		into.Options = c.relayed[from:len(c.relayed):len(c.relayed)]
	}
	l.Relays = c.levels[:len(r.Levels)]
	if len(r.Levels) > 0 && r.Peer.IsValid() && !r.Peer.IsUnspecified() {
		l.RelaySender = c.address(r.Peer)
	}
	return nil
}
