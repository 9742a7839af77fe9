package bench

import (
	"context"
	"encoding/binary"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// extraLease is a lease of the benchmark beside the generated ones, behind a relay of its own link.
type extraLease struct {
	link   uint32 // third and fourth group of 2001:db8::/32: not one of a generated relay, which count from 0
	relay  []byte // its relay-id
	duid   []byte
	number uint32 // of the address on the link
}

// change states the address that the client has.
func (l extraLease) change() (*ingestv1.Change, error) {
	link := [16]byte{0x20, 1, 0xd, 0xb8}
	binary.BigEndian.PutUint32(link[4:], l.link)
	address := link
	binary.BigEndian.PutUint32(address[12:], l.number+1)
	options, err := dhcpv6.RelayID(l.relay).AppendBinary(nil)
	if err != nil {
		return nil, err
	}
	return &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: &ingestv1.Lease{
		Address: address[:], Duid: l.duid, Iaid: 1, Preferred: 43200, Valid: 86400, Stamp: l.number,
		Relays: []*ingestv1.RelayLevel{{LinkAddress: link[:], Options: options}},
	}}}, nil
}

// crowdLink is the link of the first relay of a crowd.
const crowdLink = 0xacf10000

// crowd is many relays with few clients each, which the generated leases of the benchmark do not have.
type crowd struct{ relays, clients int } // clients of each

func (crowd) id(relay int) []byte {
	return binary.BigEndian.AppendUint16([]byte("\x00\x02\x00\x00\x7e\xd9crowd"), uint16(relay))
}

// Run states the leases of the benchmark's crowd.
func (c crowd) Run(ctx context.Context, sink feed.Sink) error {
	for i := range c.relays * c.clients {
		relay := i / c.clients
		l := extraLease{link: crowdLink + uint32(relay), relay: c.id(relay), number: uint32(i % c.clients),
			duid: binary.BigEndian.AppendUint32([]byte{0, 3, 0, 1, 6, 0}, uint32(i))}
		change, err := l.change()
		if err != nil {
			return err
		}
		if err := sink.Change(ctx, change); err != nil {
			return err
		}
	}
	return sink.Flush(ctx)
}

// gather brings the crowd's leases into the measured cluster, once: one client of a relay for each 10,000 bindings, but 50 at least.
func (m *benchRun) gather() error {
	if m.crowd.relays > 0 {
		return nil
	}
	c := crowd{relays: crowdRelays, clients: min(max(50, m.Bindings/10_000), 10_000)}
	if _, err := m.feed(m.ctx, "ladder-crowd", c); err != nil {
		return err
	}
	m.crowd = c
	return nil
}
