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
	followPace  = 10 * time.Millisecond // between batches: 5,000 changes/s
)

// batchTimes are nanoseconds since the begin at which a batch for subscribers was sent, and was acknowledged; 0: not yet.
type batchTimes struct{ sent, acknowledged atomic.Int64 }

// pacedSource states new leases for subscribers at a steady pace, and notes when each batch was acknowledged. The agent sends again what a
// change of leaders has interrupted.
type pacedSource struct {
	run     uint16
	begin   time.Time
	batches []batchTimes
	done    int // how many are acknowledged
}

// Run states the batches of the benchmark that are not acknowledged yet.
func (p *pacedSource) Run(ctx context.Context, sink feed.Sink) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	receipts := make(chan (<-chan struct{}), len(p.batches))
	acknowledged := make(chan error, 1)
	go func() { acknowledged <- p.await(ctx, receipts) }()
	err := p.state(ctx, sink, receipts)
	close(receipts)
	if err != nil {
		cancel()
	}
	return errors.Join(err, <-acknowledged)
}

// await notes the acknowledgements of the benchmark's batches in order.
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

func (p *pacedSource) state(ctx context.Context, sink feed.Sink, receipts chan<- (<-chan struct{})) error {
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

// followedLink is the link of the leases that subscribers are told of in the first feeding; each later one has the next.
const followedLink = 0xacf00000

// followedChange is a new lease for subscribers, of one relay after the other.
func followedChange(run uint16, batch, number int) (*ingestv1.Change, error) {
	n := batch*followBatch + number
	return extraLease{link: followedLink | uint32(run), relay: followedRelay(n % followedRelays), duid: followedDUID(run, batch, number), number: uint32(n)}.change()
}

func followedRelay(relay int) []byte {
	return binary.BigEndian.AppendUint16([]byte("\x00\x02\x00\x00\x7e\xd9follow"), uint16(relay))
}

// followedDUID is a DUID-EN that says where its client stands among those that subscribers are told of:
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
