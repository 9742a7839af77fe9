package leasequery

import (
	"context"
	"net/netip"

	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Batch answers queries over UDP (RFC 5007). Queries that arrive together are answered from one view, with no memory allocation per query.
// A Batch is reusable: call Open, then Answer or Refuse for each query, then Close. It is not safe for concurrent use.
type Batch struct {
	answer     Answer // reused for each query; holds the view while the batch is open
	isAlone    bool
	mayLack    bool // whether the view may lack leases
	serverDUID []byte
	stale      *DiscardError                           // the error that Answer returns if Open could not get a view
	expected   []netip.Addr                            // addresses that the next queries ask for
	answered   [dhcpv6.QueryByClientID + 1]batchCounts // by query type; index 0 is for the types that UDP does not support
}

// ExpectAhead is how many queries the caller should announce with Batch.Expect, at most, before it answers them. If more queries were
// announced, the data prefetched for the first ones would be evicted from the CPU caches before it is used.
const ExpectAhead = 64

// batchCounts counts the answers to one type of query, and the clients and bindings in these answers.
type batchCounts struct {
	answers int
	sent    counts
}

// NewBatch returns a Batch for answers over UDP. Call its Open method before the first answer.
func (e *Engine) NewBatch() *Batch { return &Batch{answer: Answer{engine: e}} }

// Open gets the view from which the next queries are answered. The view contains every write that was acknowledged before the call, unless
// Alone is true. Open returns an error if this node cannot prove that it is up to date, or if ctx ends. After such an error, the Batch can still build refusals
// for queries that are malformed or not allowed.
func (b *Batch) Open(ctx context.Context) error {
	a, e := &b.answer, b.answer.engine
	view, alone, err := partial.BestView(ctx, e.state, partial.DatagramPatience)
	b.serverDUID = e.state.ServerDUID()
	if err != nil {
		b.stale = &DiscardError{Reason: DiscardNotFresh, Err: err}
		return err
	}
	a.selection.filter.view, a.clock = view, newFixedClock(partial.Now(e.state, alone))
	b.isAlone = alone != nil
	b.mayLack = b.isAlone || e.state.ExpectsLeases(view)
	return nil
}

// Alone reports whether the open view is that of a node that is cut off. Such a view may be old, and queries that find no lease in it get
// no reply.
func (b *Batch) Alone() bool { return b.isAlone }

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

// Answer builds the reply to a LEASEQUERY and appends it to dst. Over UDP, the reply is a single message. The error wraps ErrDiscard if the
// query must get no reply.
func (b *Batch) Answer(dst []byte, r Request) ([]byte, error) {
	a := &b.answer
	view := a.selection.filter.view
	if view != nil && len(b.expected) > 1 {
		view.FetchAddresses(b.expected)
	}
	b.expected = b.expected[:0]
	if err := b.begin(r.Message); err != nil {
		return dst, err
	}
	r.Over = UDP
	a.readRequest(&r)
	switch {
	case a.facts.refused != nil:
	case view == nil:
		return dst, b.stale
	default:
		a.selectClients(&r)
	}
	return b.appendReply(dst)
}

// Refuse builds a reply that refuses a LEASEQUERY over UDP with the status s, and appends the reply to dst. The error wraps ErrDiscard if
// the query must get no reply.
func (b *Batch) Refuse(dst []byte, r Request, s dhcpv6.Status, text string) ([]byte, error) {
	if err := b.begin(r.Message); err != nil {
		return dst, err
	}
	b.answer.facts.refused = &refusal{Status: s, Text: text}
	return b.appendReply(dst)
}

// begin starts the answer to the message m. It reuses the memory of the previous answer. If m must get no reply, the error wraps ErrDiscard.
func (b *Batch) begin(m dhcpv6.Message) error {
	a := &b.answer
	if err := a.engine.checkQuery(m); err != nil {
		return err
	}
	a.reset()
	a.messages.begin(m)
	a.messages.serverDUID, a.facts.mayLack = b.serverDUID, b.mayLack
	return nil
}

// appendReply appends the reply to the current query, and counts the reply for the metrics.
func (b *Batch) appendReply(dst []byte) ([]byte, error) {
	a := &b.answer
	dst, err := a.appendDatagram(dst)
	kind := a.query.kind
	if int(kind) >= len(b.answered) {
		kind = 0
	}
	b.answered[kind].answers++
	b.answered[kind].sent.add(int(a.sent.clients), int(a.sent.bindings))
	return dst, err
}

// Result returns a summary of the batch's most recent answer.
func (b *Batch) Result() Result { return b.answer.Result() }

// Close releases the view and adds the batch's answers to the metrics. The Batch can then be opened again.
func (b *Batch) Close() {
	for kind, c := range b.answered {
		if c.answers > 0 {
			b.answer.engine.config.Metrics.countAnswers(dhcpv6.QueryType(kind), c.answers, c.sent)
		}
	}
	clear(b.answered[:])
	b.expected, b.isAlone = b.expected[:0], false
	b.answer.releaseView()
}
