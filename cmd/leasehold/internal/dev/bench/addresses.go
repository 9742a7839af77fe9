package bench

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const (
	manyAddresses = 16_000     // how many addresses the measured client has had; it acts like a broken router that asks again and again
	fewAddresses  = 16         // how many addresses each client has had in the reference measurement
	churnLink     = 0xace00000 // each measurement uses a new link, numbered upward from here
)

// churn is a feed.Source whose clients repeatedly get a new address and release it.
type churn struct {
	link     uint32
	from, to int // the range of address numbers to send; to is excluded
	each     int // how many consecutive addresses one client gets
}

// Run sends each lease, and then its release.
func (c churn) Run(ctx context.Context, sink feed.Sink) error {
	for n := c.from; n < c.to; n++ {
		duid := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte("\x00\x02\x00\x00\x7e\xd9c"), c.link), uint32(n/c.each))
		lease, err := extraLease{link: c.link, relay: []byte("\x00\x02\x00\x00\x7e\xd9churn"), duid: duid, number: uint32(n)}.change()
		if err != nil {
			return err
		}
		if err := sink.Change(ctx, lease); err != nil {
			return err
		}
		end := &ingestv1.End{Address: lease.GetUpsert().Address, Reason: ingestv1.Reason_REASON_RELEASED}
		if err := sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_End{End: end}}); err != nil {
			return err
		}
	}
	return sink.Flush(ctx)
}

// measureAddresses measures the rate of changes for a client that has had very many addresses. The reference is clients that have had few.
func (m *benchRun) measureAddresses() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	link := uint32(churnLink)
	rate := func(each int) (float64, error) {
		link++
		if _, err := m.feed(m.ctx, "ladder-churn", churn{link, 0, manyAddresses, each}); err != nil {
			return 0, err
		}
		took, err := m.feed(m.ctx, "ladder-churn", churn{link, manyAddresses, 2 * manyAddresses, each})
		return 2 * manyAddresses / took.Seconds(), err
	}
	return m.inTurns(func() ([]Row, error) {
		few, err := rate(fewAddresses)
		if err != nil {
			return nil, err
		}
		many, err := rate(2 * manyAddresses)
		return []Row{row("addresses", fmt.Sprintf("leases and ends of one client that has had %d addresses", manyAddresses), many, "changes/s", few,
			fmt.Sprintf("the same of clients with %d addresses each", fewAddresses))}, err
	})
}
