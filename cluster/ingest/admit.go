package ingest

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/leasehold/leasehold/cluster"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const (
	// fewChanges is the size up to which a batch inside a resync is no backlog: a resync may stay open for long, while new leases come.
	fewChanges = 16
	// reassureEvery is well below the 30 s after which an agent leaves a silent node, and with it its place in the queue.
	reassureEvery = 5 * time.Second
)

// proposeBatch waits until a batch is admitted, and proposes it. The entry is made after the wait, which so counts in the ages of the leases.
func (l *localSession) proposeBatch(ctx context.Context, a arrival) (pending *cluster.Pending, err error) {
	if a.batch.GetContent() != nil {
		l.resyncing = a.batch.GetResyncBegin() != nil
		l.hasListed = !l.resyncing
	}
	changes := countChanges(a.batch)
	backlog := (l.resyncing && changes > fewChanges) || l.taken.Load() > l.limit/2
	proposed, err := l.service.node.Admit(ctx, changes, backlog)
	if err != nil {
		return nil, fmt.Errorf("propose batch %d: %w", a.sequence, err)
	}
	defer func() { proposed(pending) }()
	entry, err := l.entry(a.batch, a.sent)
	if err != nil {
		return nil, err
	}
	if pending, err = l.service.node.Propose(ctx, entry); err != nil {
		return nil, fmt.Errorf("propose batch %d: %w", a.sequence, err)
	}
	return pending, nil
}

// countChanges counts a batch's changes without decoding them. What is malformed is refused later.
func countChanges(batch *ingestv1.RawBatch) (changes int) {
	for _, rest := range batch.GetChanges() {
		for len(rest) > 0 {
			_, _, n := protowire.ConsumeField(rest)
			if n < 0 {
				break
			}
			rest = rest[n:]
			changes++
		}
	}
	return changes
}

// reassure repeats the last acknowledgement if the feeder's next batch has waited for its turn for long, and the log has moved meanwhile.
// Scripts get none: they may take each acknowledgement for that of their next batch.
func (l *localSession) reassure() {
	if !ingestv1.OfAgent(l.session.Epoch) && !ingestv1.OfCommand(l.session.Epoch) {
		return
	}
	before := l.seenEntry
	l.seenEntry = l.service.sessions.Clock()
	if l.waited && l.taken.Load() > 0 && l.seenEntry > before {
		l.ack = &ingestv1.Ack{Sequence: l.ackedSequence, Index: l.ackedIndex, Counts: &ingestv1.Counts{}}
	}
	l.waited = l.taken.Load() > 0
}

// sweepWork returns as how many changes a tick of a sweep counts. It walks over the leases of all sources.
func (s *Service) sweepWork() int {
	var bindings uint64
	for _, x := range s.sessions.Sources() {
		bindings += x.Bindings
	}
	return int(min(bindings, sweepLimit))
}
