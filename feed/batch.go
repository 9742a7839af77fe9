package feed

import (
	"fmt"
	"net/netip"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Field numbers of proto/ingest/v1, for the messages that are encoded by hand. The body of a batch is encoded only once, when the source sends
// the changes. Each transmission adds a header with the batch's sequence number and age.
const (
	fieldRequestBatch  = 2 // FeedRequest.batch
	fieldRequestSent   = 5 // FeedRequest.sent_ms
	fieldBatchSequence = 1 // Batch.sequence
	fieldBatchHeld     = 2 // Batch.held_ms
	fieldBatchChanges  = 3 // Batch.changes
	fieldBatchBegin    = 4 // Batch.resync_begin
	fieldBatchEnd      = 5 // Batch.resync_end
	fieldChanges       = 1 // Changes.changes
	fieldBeginLinks    = 1 // ResyncBegin.links
	fieldBeginMemory   = 2 // ResyncBegin.memory
	fieldBeginAll      = 3 // ResyncBegin.all
	fieldBeginCopy     = 4 // ResyncBegin.copy
	fieldEndNow        = 1 // ResyncEnd.now
	fieldEndDataAge    = 2 // ResyncEnd.data_age
	fieldEndLongest    = 3 // ResyncEnd.longest_lease
	fieldEndLost       = 4 // ResyncEnd.lost
)

// These overheads, in octets, are added to the size of each batch's body. wireOverhead covers headers and framing. memoryOverhead also covers bookkeeping.
const (
	wireOverhead   = 64
	memoryOverhead = 256
)

// content is the kind of a batch: changes, or the begin or the end of a resync.
type content uint8

const (
	changes content = iota
	resyncBegin
	resyncEnd
)

// batch is the unit that the cluster acknowledges. Its sequence number follows from its position in the window.
type batch struct {
	content content
	body    mem.Buffer // the encoded message Changes, ResyncBegin or ResyncEnd
	tally   tally
	taken   time.Time  // the reference time of the ages in the body
	mayWait bool       // whether it has only renewals, and is not full
	altered []leaseKey // see sentLeases
	memory  uint64     // the Statement.Memory of its changes
	lost    bool       // whether it ends a resync that says Statement.Lost

	receipts []chan struct{} // to be closed when this batch and all before it are acknowledged
}

// tally counts the changes and the ends of resyncs in one or more batches.
type tally struct{ leases, ends, links, resyncs int }

func (t tally) changes() int { return t.leases + t.ends + t.links }

func (t *tally) count(c *ingestv1.Change) {
	switch c.GetChange().(type) {
	case *ingestv1.Change_Upsert, *ingestv1.Change_Upsert4:
		t.leases++
	case *ingestv1.Change_End, *ingestv1.Change_End4:
		t.ends++
	default:
		t.links++
	}
}

// wireSize returns the batch's size in octets, as counted against the limit for batches in flight. memorySize returns the size as counted against
// Config.MaxPending.
func (b *batch) wireSize() int   { return b.body.Len() + wireOverhead }
func (b *batch) memorySize() int { return b.body.Len() + memoryOverhead }

// closeReceipts wakes the goroutines that wait for the acknowledgement of b.
func (b *batch) closeReceipts() {
	for _, c := range b.receipts {
		close(c)
	}
	b.receipts = nil
}

// appendSent appends the field sent_ms of a FeedRequest.
func appendSent(dst []byte, ms uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, fieldRequestSent, protowire.VarintType), ms)
}

// appendHeader appends the encoded FeedRequest that carries b, without the body of b:
//
//	batch (2)  length  { sequence (1)  varint,  held_ms (2)  varint,  content (3, 4 or 5)  length  [body follows] }
func (b *batch) appendHeader(dst []byte, sequence uint64, now time.Time) []byte {
	held := uint64(max(0, min(now.Sub(b.taken).Milliseconds(), 1<<32-1)))
	field := [...]protowire.Number{changes: fieldBatchChanges, resyncBegin: fieldBatchBegin, resyncEnd: fieldBatchEnd}[b.content]
	inner := protowire.SizeTag(fieldBatchSequence) + protowire.SizeVarint(sequence) +
		protowire.SizeTag(fieldBatchHeld) + protowire.SizeVarint(held) +
		protowire.SizeTag(field) + protowire.SizeBytes(b.body.Len())
	dst = protowire.AppendTag(dst, fieldRequestBatch, protowire.BytesType)
	dst = protowire.AppendVarint(dst, uint64(inner))
	dst = protowire.AppendTag(dst, fieldBatchSequence, protowire.VarintType)
	dst = protowire.AppendVarint(dst, sequence)
	dst = protowire.AppendTag(dst, fieldBatchHeld, protowire.VarintType)
	dst = protowire.AppendVarint(dst, held)
	dst = protowire.AppendTag(dst, field, protowire.BytesType)
	return protowire.AppendVarint(dst, uint64(b.body.Len()))
}

// records iterates over the encoded changes of b. Each record includes its protobuf tag.
func (b *batch) records(yield func(record []byte) bool) {
	for rest := b.body.ReadOnlyData(); len(rest) > 0; {
		_, _, n := protowire.ConsumeField(rest)
		if n < 0 || !yield(rest[:n]) {
			return
		}
		rest = rest[n:]
	}
}

// filter returns a new batch with the changes of b for which keep returns true. The index i starts at 0. The ages stay the same.
func (b *batch) filter(keep func(i int) bool) *batch {
	var body []byte
	out := &batch{content: changes, taken: b.taken, memory: b.memory}
	i := 0
	for record := range b.records {
		if keep(i) {
			body = append(body, record...)
			out.tally.count(decodeRecord(record))
		}
		i++
	}
	out.body = mem.SliceBuffer(body)
	return out
}

// decodeRecord decodes a change that Sink.Change has encoded.
func decodeRecord(record []byte) *ingestv1.Change {
	c := new(ingestv1.Change)
	_, _, tag := protowire.ConsumeTag(record)
	if value, n := protowire.ConsumeBytes(record[tag:]); n >= 0 {
		if err := proto.Unmarshal(value, c); err != nil {
			return new(ingestv1.Change)
		}
	}
	return c
}

// describe returns the kind and the key of a refused change, for the log.
func describe(c *ingestv1.Change) string {
	switch c := c.GetChange().(type) {
	case *ingestv1.Change_Upsert:
		return "lease of " + describeKey(c.Upsert.GetKind(), c.Upsert.GetAddress(), c.Upsert.GetPrefixLength())
	case *ingestv1.Change_End:
		return "end of " + describeKey(c.End.GetKind(), c.End.GetAddress(), c.End.GetPrefixLength())
	case *ingestv1.Change_Upsert4:
		return "lease of " + describeKey(ingestv1.Kind_KIND_NA, c.Upsert4.GetAddress(), 0)
	case *ingestv1.Change_End4:
		return "end of " + describeKey(ingestv1.Kind_KIND_NA, c.End4.GetAddress(), 0)
	case *ingestv1.Change_DefineLink:
		return fmt.Sprintf("link %q", c.DefineLink.GetLabel())
	case *ingestv1.Change_RemoveLink:
		return fmt.Sprintf("removal of link %q", c.RemoveLink)
	}
	return "empty change"
}

func describeKey(kind ingestv1.Kind, address []byte, bits uint32) string {
	a, ok := netip.AddrFromSlice(address)
	switch {
	case !ok:
		return fmt.Sprintf("an address of %d octets", len(address))
	case kind == ingestv1.Kind_KIND_PD:
		return fmt.Sprintf("%v/%d", a, bits)
	}
	return a.String()
}
