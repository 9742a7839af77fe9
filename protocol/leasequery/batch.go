package leasequery

import (
	"context"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Batch answers queries over UDP (RFC 5007). Queries that arrive together are answered from one view, with no memory allocation per query.
// A Batch is reusable: call Open, then Answer or Refuse for each query, then Close. It is not safe for concurrent use.
type Batch struct {
	engine     *Engine
	view       binding.View // nil if the batch is closed or Open failed
	alone      partial.View // the same view, if the node gives partial answers; else nil
	now        binding.Time
	partial    bool // whether the view may lack leases
	serverDUID []byte
	answer     Answer
	query      query
	stale      *DiscardError
	expected   []netip.Addr                          // addresses that the next queries ask for
	told       [dhcpv6.QueryByClientID + 1]batchTold // counters by query type; index 0 is for the types that UDP does not support
}

// ExpectAhead is how many queries the caller should announce with Batch.Expect, at most, before it answers them. If more queries were
// announced, the data prefetched for the first ones would be evicted from the CPU caches before it is used.
const ExpectAhead = 64

// addressFetcher is a view that can prefetch the bindings of many addresses at once.
type addressFetcher interface {
	// FetchAddresses brings the bindings of the addresses into the processor's caches.
	FetchAddresses(addresses []netip.Addr)
}

// batchTold counts what the answers to one type of query contained.
type batchTold struct{ queries, clients, bindings uint64 }

// NewBatch returns a Batch for answers over UDP. Call its Open method before the first answer.
func (e *Engine) NewBatch() *Batch { return &Batch{engine: e} }

// Open gets the view from which the next queries are answered. The view contains every write that was acknowledged before the call, unless
// Alone is true. Open returns an error if this node cannot prove that it is up to date, or if ctx ends. After such an error, the Batch can still build refusals
// for queries that are malformed or not allowed.
func (b *Batch) Open(ctx context.Context) error {
	view, alone, err := b.engine.source.BestView(ctx, partial.DatagramPatience)
	b.serverDUID = b.engine.state.ServerDUID()
	if err != nil {
		b.stale = &DiscardError{Reason: DiscardNotFresh, Err: err}
		return err
	}
	b.view, b.alone, b.now = view, alone, b.engine.source.Now(alone)
	b.partial = b.Alone() || b.engine.source.ExpectsLeases(view)
	return nil
}

// Alone reports whether the open view is that of a node that is cut off. Such a view may be old, and queries that find no lease in it get
// no reply.
func (b *Batch) Alone() bool { return b.alone != nil }

// Expect announces a LEASEQUERY that the caller will soon give to Answer. The message may be malformed. The next call of Answer prefetches
// the bindings for all announced queries of type QUERY_BY_ADDRESS into the CPU caches. This is faster, because an answer spends most of its
// time waiting for memory.
func (b *Batch) Expect(m dhcpv6.Message) {
	value, _ := m.Options.First(dhcpv6.OptionLQQuery)
	lq, err := dhcpv6.ParseLQQuery(value)
	if err != nil || lq.Type != dhcpv6.QueryByAddress {
		return
	}
	value, _ = lq.Options.First(dhcpv6.OptionIAAddr)
	if a, err := dhcpv6.ParseIAAddress(value); err == nil {
		b.expected = append(b.expected, a.Address)
	}
}

// fetch prefetches the bindings for the queries that were passed to Expect.
func (b *Batch) fetch() {
	if f, ok := b.view.(addressFetcher); ok && len(b.expected) > 1 {
		f.FetchAddresses(b.expected)
	}
	b.expected = b.expected[:0]
}

// Answer builds the reply to a LEASEQUERY and appends it to dst. Over UDP, the reply is a single message. The error wraps ErrDiscard if the
// query must get no reply.
func (b *Batch) Answer(dst []byte, r Request) ([]byte, error) {
	if len(b.expected) > 0 {
		b.fetch()
	}
	e, a, q := b.engine, &b.answer, &b.query
	if err := e.acceptable(r.Message); err != nil {
		return dst, err
	}
	refused := q.parse(r.Message, UDP)
	if refused == nil && !r.Requestor.Allows(q.kind) {
		refused = refuse(dhcpv6.StatusNotAllowed, "this requestor may not use %v", q.kind)
	}
	b.begin(r, q.kind)
	switch {
	case refused != nil:
		a.refuse(refused)
	case b.view == nil:
		return dst, b.stale
	default:
		a.prepare(r, q)
	}
	return b.tell(dst)
}

// Refuse builds a reply that refuses a LEASEQUERY over UDP with the status s, and appends the reply to dst. The error wraps ErrDiscard if
// the query must get no reply.
func (b *Batch) Refuse(dst []byte, r Request, s dhcpv6.Status, text string) ([]byte, error) {
	if err := b.engine.acceptable(r.Message); err != nil {
		return dst, err
	}
	b.begin(r, 0)
	b.answer.refuse(&refusal{status: s, text: text})
	return b.tell(dst)
}

// begin prepares the answer to r, in the memory of the previous one.
func (b *Batch) begin(r Request, kind dhcpv6.QueryType) {
	a := &b.answer
	client, _ := r.Message.Options.First(dhcpv6.OptionClientID)
	*a = Answer{
		engine: b.engine, over: UDP, kind: kind, id: r.Message.TransactionID,
		clientID: append(a.clientID[:0], client...), serverDUID: b.serverDUID, envelope: r.Envelope,
		view: b.view, alone: b.alone, now: b.now, ticks: clockEvery, partial: b.partial,
		clientLinks: a.clientLinks[:0], spare: a.spare,
		current: clientMessages{
			client: binding.Client{Entries: a.current.client.Entries[:0]}, parts: a.current.parts, shown: a.current.shown[:0], trailer: a.current.trailer[:0],
		},
	}
}

func (b *Batch) tell(dst []byte) ([]byte, error) {
	a := &b.answer
	dst, _, err := a.Next(dst)
	kind := a.kind
	if int(kind) >= len(b.told) {
		kind = 0
	}
	t := &b.told[kind]
	t.queries++
	t.clients += a.clients
	t.bindings += a.bindings
	return dst, err
}

// Close releases the view and adds the batch's answers to the metrics. The Batch can then be opened again.
func (b *Batch) Close() {
	m := b.engine.config.Metrics
	for kind := range b.told {
		if t := &b.told[kind]; t.queries > 0 {
			m.queries.WithLabelValues(typeLabel(dhcpv6.QueryType(kind))).Add(float64(t.queries))
			m.clients.Add(float64(t.clients))
			m.bindings.Add(float64(t.bindings))
			*t = batchTold{}
		}
	}
	b.expected = b.expected[:0]
	if b.view != nil {
		b.view.Release()
		b.view, b.alone = nil, nil
	}
	// The next batch may come much later. Keep the buffers, but no pointer into the view: it would keep old state in memory.
	a := &b.answer
	entries := a.current.client.Entries[:cap(a.current.client.Entries)]
	clear(entries)
	*a = Answer{
		clientID: a.clientID[:0], clientLinks: a.clientLinks[:0],
		current: clientMessages{client: binding.Client{Entries: entries[:0]}, parts: a.current.reuse(), shown: a.current.shown[:0], trailer: a.current.trailer[:0]},
		spare:   spare{links: a.spare.links[:0], on: a.spare.on[:0], hidden: a.spare.hidden[:0]},
	}
}
