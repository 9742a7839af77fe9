package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const (
	followBatch = 50                    // changes in a batch
	followPace  = 10 * time.Millisecond // time between two batches; this gives 5,000 changes/s
)

// batchTimes holds when a batch was sent and acknowledged, in nanoseconds since the start of the measurement. 0 means not yet.
type batchTimes struct{ sent, acknowledged atomic.Int64 }

// pacedSource sends new leases for the subscribers at a steady rate, and records when each batch is acknowledged. After a change of leader,
// the agent sends the interrupted batches again.
type pacedSource struct {
	run     uint16
	begin   time.Time
	batches []batchTimes
	done    int // number of acknowledged batches
}

// Run sends the batches that are not acknowledged yet.
func (p *pacedSource) Run(ctx context.Context, sink feed.Sink) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	receipts := make(chan (<-chan struct{}), len(p.batches))
	acknowledged := make(chan error, 1)
	go func() { acknowledged <- p.await(ctx, receipts) }()
	err := p.sendBatches(ctx, sink, receipts)
	close(receipts)
	if err != nil {
		cancel()
	}
	return errors.Join(err, <-acknowledged)
}

// await waits for each receipt in order, and records the time of the acknowledgement.
func (p *pacedSource) await(ctx context.Context, receipts <-chan (<-chan struct{})) error {
	for r := range receipts {
		select {
		case <-r:
			p.batches[p.done].acknowledged.Store(int64(time.Since(p.begin)))
			p.done++
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (p *pacedSource) sendBatches(ctx context.Context, sink feed.Sink, receipts chan<- (<-chan struct{})) error {
	tick := time.NewTicker(followPace)
	defer tick.Stop()
	for i := p.done; i < len(p.batches); i++ {
		for number := range followBatch {
			change, err := followedChange(p.run, i, number)
			if err != nil {
				return err
			}
			if err := sink.Change(ctx, change); err != nil {
				return err
			}
		}
		p.batches[i].sent.Store(int64(time.Since(p.begin)))
		receipt, err := sink.Receipt(ctx)
		if err != nil {
			return err
		}
		receipts <- receipt
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// followedLink is the base link number (extraLease.link) of the leases that are fed for the subscribers. Each call of benchRun.follow uses the next
// number.
const followedLink = 0xacf00000

// followedChange returns a new lease for the subscribers. Consecutive leases belong to different relays.
func followedChange(run uint16, batch, number int) (*ingestv1.Change, error) {
	n := batch*followBatch + number
	return extraLease{link: followedLink | uint32(run), relay: followedRelay(n % followedRelays), duid: followedDUID(run, batch, number), number: uint32(n)}.change()
}

func followedRelay(relay int) []byte {
	return binary.BigEndian.AppendUint16([]byte("\x00\x02\x00\x00\x7e\xd9follow"), uint16(relay))
}

// followedDUID returns a DUID-EN that encodes the run, the batch and the client's number in the batch:
//
//	0002 00007ed9 "f" number(1) run(2) batch(4)
func followedDUID(run uint16, batch, number int) []byte {
	d := append([]byte("\x00\x02\x00\x00\x7e\xd9f"), byte(number))
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(d, run), uint32(batch))
}

func parseFollowedDUID(d []byte) (run uint16, batch, number int, ok bool) {
	if len(d) != 14 || string(d[:7]) != "\x00\x02\x00\x00\x7e\xd9f" {
		return 0, 0, 0, false
	}
	return binary.BigEndian.Uint16(d[8:]), int(binary.BigEndian.Uint32(d[10:])), int(d[7]), true
}
