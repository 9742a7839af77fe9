package bench

import (
	"context"
	"encoding/binary"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// extraLease is a lease that the benchmark adds to the generated leases. Its relay is on a separate link.
type extraLease struct {
	link   uint32 // groups 3 and 4 of the link's address in 2001:db8::/32; the generated leases use numbers from 0, so choose a high one
	relay  []byte // the relay-id
	duid   []byte
	number uint32 // index of the address on the link
}

// change returns the upsert of the lease.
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

// crowdLink is the link number (extraLease.link) of a crowd's first relay. Each further relay uses the next number.
const crowdLink = 0xacf10000

// crowd is a feed.Source with many relays that have few clients each. The generated leases have no such relays.
type crowd struct{ relays, clients int } // clients is the number of clients behind each relay

func (crowd) id(relay int) []byte {
	return binary.BigEndian.AppendUint16([]byte("\x00\x02\x00\x00\x7e\xd9crowd"), uint16(relay))
}

// Run sends the leases of all relays of the crowd.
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

// feedCrowd feeds the crowd's leases, unless the cluster has them already. Each relay gets one client for every 10,000 bindings, but at least 50.
func (m *benchRun) feedCrowd() error {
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
