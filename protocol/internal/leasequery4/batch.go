package leasequery4

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Batch answers queries over UDP (RFC 4388, RFC 6148): all that came together from one view, without an allocation for a query. Use it
// again and again: Open, any number of Answer, Close. Only one goroutine at a time may use it.
type Batch struct {
	engine   *leasequery.Engine
	view     proof.View // nil while the batch has no view
	alone    bool
	now      binding.Time
	evidence evidence
	matches  func(duid []byte, e *binding.Entry) bool // the method value query.matches; it is created once, so that answers do not allocate
	query    query
	sight    sight
	walk     leaseview.Walk

	// The leases that the query has found, the newest first.
	addresses []netip.Addr
	times     []binding.Time // of their last transactions
	newest    active
	octets    []byte // that newest points into
}

// Result is what became of a query over UDP.
type Result struct {
	Type      dhcpv6.QueryType   // 0 if it has no key
	Answer    dhcpv4.MessageType // 0 for silence
	Refusal   Refusal            // the reason of the silence
	Unproven  bool               // whether the query has found no lease, and must be answered again after Prove
	Leases    int
	RelayData bool // whether leases come with option 82
	ToSource  bool // whether the answer goes to the port that the query came from (RFC 8357 5.1)
}

// NewBatch makes a closed Batch.
func NewBatch(e *leasequery.Engine) *Batch {
	b := &Batch{engine: e}
	b.matches = b.query.matches
	return b
}

// Key returns what the agents must look for to answer a query whose Result was Unproven.
func (b *Batch) Key(m *dhcpv4.Message) proof.Key {
	b.query.parseUDP(m)
	return b.query.ownKey()
}

// Prove asks the agents for a look, on behalf of queries whose Result was Unproven. Call it before Open. It waits for a slow agent no longer
// than wait. After an error, queries that find no lease get silence.
func (b *Batch) Prove(ctx context.Context, keys []proof.Key, wait time.Duration) (err error) {
	b.evidence, err = gather(ctx, b.engine, keys, wait)
	return err
}

// Open gets the view for the next answers, with everything that was acknowledged before the call. After an error, which is that of
// leasequery.State, queries get silence.
func (b *Batch) Open(ctx context.Context) error {
	view, alone, err := partial.BestView(ctx, b.engine.State(), partial.DatagramPatience)
	if err == nil {
		b.view, b.alone, b.now = view, alone != nil, partial.Now(b.engine.State(), alone)
		if b.evidence.set != nil && !b.Alone() {
			b.now = b.evidence.at
		}
	}
	return err
}

// Alone reports whether the open view is that of a node that is cut off. Queries that find no lease in it get silence.
func (b *Batch) Alone() bool { return b.alone }

// Close releases the view.
func (b *Batch) Close() {
	if b.view != nil {
		b.view.Release()
	}
	b.view, b.alone = nil, false
	b.sight, b.evidence = sight{}, evidence{}
	b.walk.Forget()
}

// Answer appends the message that answers a DHCPLEASEQUERY, or nothing.
func (b *Batch) Answer(dst []byte, r Request) ([]byte, Result) {
	q, start := &b.query, len(dst)
	refused := q.parseUDP(r.Message)
	if refused.Reason == "" {
		refused = q.obey(r.Requestor)
	}
	if refused.Reason == "" && b.view == nil {
		refused = notFresh()
	}
	out := Result{Type: q.kind, Refusal: refused}
	if refused.Reason != "" {
		return dst, out
	}
	b.sight = sight{to: r.Requestor.Restricted, view: b.view}
	if out.Answer, out.Refusal = b.decide(); out.Answer == 0 {
		out.Unproven = out.Refusal.Reason == ""
		return dst, out
	}
	if out.Answer == dhcpv4.MessageLeaseActive {
		dst, out.Leases = b.appendActive(dst, r), len(b.addresses)
	} else {
		dst = b.appendNegative(dst, r, out.Answer)
	}
	_, out.ToSource = q.info.First(dhcpv4.SubOptionRelayPort)
	out.RelayData = q.shown.has(dhcpv4.OptionRelayAgentInfo)
	return dhcpv4.AppendPadding(dst, start), out
}

// decide returns the type of the answer (RFC 4388 6.4), or why there is none. It returns neither if the agents must be asked first.
func (b *Batch) decide() (dhcpv4.MessageType, Refusal) {
	q := &b.query
	hidden, claimed, holder := b.search()
	switch {
	case len(b.addresses) > 0 && q.ambiguous(b.view, &b.newest.lease):
		return 0, inDoubt(doubtVPN)
	case len(b.addresses) > 0:
		return dhcpv4.MessageLeaseActive, Refusal{}
	case claimed:
		return 0, inDoubt(doubtSource)
	case q.widen():
		return b.decide()
	case b.Alone():
		return 0, notFresh()
	case b.evidence.set == nil:
		return 0, Refusal{}
	case q.kind != dhcpv6.QueryByAddress:
		if doubt := b.view.JudgeClients(b.evidence.set, q.key(), b.matches, b.now); doubt.Is {
			return 0, refusalOf(doubt)
		}
		return dhcpv4.MessageLeaseUnknown, Refusal{}
	}
	a := q.selection.Key.Prefix.Addr()
	switch vacancy, doubt := b.view.JudgeAddress(b.evidence.set, a, holder, b.now); {
	case doubt.Is:
		return 0, refusalOf(doubt)
	case vacancy == binding.Free && !hidden && b.sight.seesFree(a):
		return dhcpv4.MessageLeaseUnassigned, Refusal{}
	}
	return dhcpv4.MessageLeaseUnknown, Refusal{}
}

// search finds the leases in force that match the query and that the requestor may see. hidden says that there are others. holder is the
// source of a matching lease that has run out and not ended yet, or 0. claimed says that another server still has such a lease.
func (b *Batch) search() (hidden, claimed bool, holder uint16) {
	b.addresses, b.times = b.addresses[:0], b.times[:0]
	c := &b.walk.Client
	for b.walk.Begin(b.view, b.query.selection); b.walk.Next(); {
		for i := range c.Entries {
			switch e := &c.Entries[i]; {
			case e.State != binding.Active || !b.query.matches(c.DUID, e):
			case !inForce(e, b.now):
				claimed, holder = claimed || b.now < e.OtherExpiry, e.Source
			case b.sight.sees(c.Link, e):
				b.add(c.DUID, e)
			default:
				hidden = true
			}
		}
	}
	return hidden, claimed, holder
}

// maxAssociated is more addresses than a datagram has room for.
const maxAssociated = maxDatagram / 4

// add puts a lease among those that were found. The one with the newest transaction is described (RFC 4388 6.4.1, RFC 6148 4.4).
func (b *Batch) add(duid []byte, e *binding.Entry) {
	i, _ := slices.BinarySearchFunc(b.times, e.LastTransaction, func(other, t binding.Time) int {
		if other >= t {
			return -1
		}
		return 1
	})
	if i == maxAssociated {
		return
	}
	kept := min(len(b.times), maxAssociated-1)
	b.times, b.addresses = slices.Insert(b.times[:kept], i, e.LastTransaction), slices.Insert(b.addresses[:kept], i, e.Prefix.Addr())
	if i == 0 { // copied, because the cursor moves on
		b.octets = append(append(b.octets[:0], duid...), e.Options...)
		copied := *e
		copied.Options = b.octets[len(duid):]
		b.newest.read(b.octets[:len(duid)], &copied, b.now)
	}
}

// appendActive appends the DHCPLEASEACTIVE. Option 92 lists all addresses, if there are several (RFC 4388 6.4.2), or the newest that fit.
func (b *Batch) appendActive(dst []byte, r Request) []byte {
	q, start, limit := &b.query, len(dst), len(dst)+room(r.Message)
	dst = b.newest.begin(dst, q, r.Server)
	for _, code := range [...]dhcpv4.OptionCode{dhcpv4.OptionClientID, dhcpv4.OptionRelayAgentInfo} {
		if len(dst)+b.newest.tail(q) > limit && !q.asked.has(code) { // the requestor could lose the answer for an option that it does not want
			q.shown.remove(code)
			dst = b.newest.begin(dst[:start], q, r.Server)
		}
	}
	if len(b.addresses) > 1 && q.shown.has(dhcpv4.OptionAssociatedIP) {
		fit := dhcpv4.AddressesIn(limit - len(dst) - b.newest.tail(q))
		dst = dhcpv4.AppendAddresses(dst, dhcpv4.OptionAssociatedIP, b.addresses[:min(len(b.addresses), fit)]...)
	}
	return b.newest.end(dst, q, limit)
}

// appendNegative appends DHCPLEASEUNASSIGNED or DHCPLEASEUNKNOWN. They repeat the key, and have no other options (RFC 4388 6.4, RFC 6148 4.3).
func (b *Batch) appendNegative(dst []byte, r Request, t dhcpv4.MessageType) []byte {
	q, h := &b.query, b.query.header
	h.ClientAddress, h.HardwareType, h.HardwareAddress = r.Message.ClientAddress, r.Message.HardwareType, r.Message.HardwareAddress
	dst = begin(dst, &h, t, r.Server)
	if q.kind == dhcpv6.QueryByRemoteID {
		dst = dhcpv4.AppendOption(dst, dhcpv4.OptionRelayAgentInfo, q.info)
	}
	return dhcpv4.AppendEnd(dst)
}
