package leasequery

import (
	"bytes"
	"cmp"
	"context"
	"hash/maphash"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Config holds the general settings for answers. A requestor's entry in the policy can override the relay data settings and hide more
// options.
type Config struct {
	RelayData RelayDataMode       // when answers include relay data; the default is RelayDataOnRequest
	Sensitive []dhcpv6.OptionCode // options that are hidden from all requestors, both in client data and in relay data
	Metrics   *Metrics            // nil disables metrics
	Logger    *slog.Logger        // nil disables logging

	RelayDataPlace  RelayDataPlace      // where relay data is placed in a UDP answer; the default is RelayDataInClientData
	ActiveSensitive []dhcpv6.OptionCode // options that are hidden from subscriptions, in addition to Sensitive (RFC 7653 9.3)
	MaxStaleness    time.Duration       // subscriptions end if the node's last proof of being up to date is older than this; 0 means 10 s
	ServerIDIPv4    netip.Addr          // option 54 of DHCPv4 answers; the zero Addr means the address at which the query arrived
}

// Engine answers leasequeries from the replicated state. It is safe for concurrent use.
type Engine struct {
	config Config
	state  State
	optional
	past   past            // old changes, shared by the subscriptions that catch up
	relays relaysOfChanges // the relay-ids of changes, shared by subscriptions by relay-id

	shared     sharedMessages
	dispatcher dispatcher
	mayLack    error // for a query over UDP that finds nothing in a partial view; made once, because there may be many
}

// New returns an Engine that answers leasequeries with data from the given State.
func New(config Config, state State) *Engine {
	if config.Metrics == nil {
		config.Metrics = NewMetrics(nil)
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	return &Engine{config: config, state: state, optional: findOptional(state), relays: relaysOfChanges{seed: maphash.MakeSeed()}, mayLack: &DiscardError{Reason: DiscardNotFresh}}
}

// State returns the state that the engine answers from.
func (e *Engine) State() State { return e.state }

// ServerIDIPv4 returns option 54 for the answer to a DHCPv4 query that arrived at the address local.
func (e *Engine) ServerIDIPv4(local netip.Addr) netip.Addr {
	return cmp.Or(e.config.ServerIDIPv4, local)
}

// Begin starts the answer to a LEASEQUERY. The caller must close the Answer. The error wraps ErrDiscard if the message gets no answer; any
// other error comes from ctx. If the node cannot prove that it is up to date, a query over TCP gets the status QueryTerminated
// (RFC 5460 7.2), after the leases if the answer is partial.
func (e *Engine) Begin(ctx context.Context, r Request) (*Answer, error) {
	if err := e.acceptable(r.Message); err != nil {
		return nil, err
	}
	client, _ := r.Message.Options.First(dhcpv6.OptionClientID)
	a := &Answer{engine: e, over: r.Over, id: r.Message.TransactionID, clientID: slices.Clone(client), serverDUID: e.state.ServerDUID()}
	q, refused := parse(r.Message, r.Over)
	a.base, a.kind = q.baseTime, q.kind
	if refused == nil && !r.Requestor.Allows(q.kind) {
		refused = refuse(dhcpv6.StatusNotAllowed, "this requestor may not use %v", q.kind)
	}
	if refused != nil && !a.base {
		return a.refuse(refused), nil
	}
	view, alone, err := e.viewFor(ctx, &q)
	a.serverDUID = e.state.ServerDUID() // a node that has just started may have received it only now
	if err != nil {
		return a.withoutView(ctx, refused, err)
	}
	a.view, a.alone, a.partial = view, alone, alone != nil
	a.now, a.baseAt, a.dated = e.source.Now(alone), view.Clock(), true
	if a.partial {
		a.baseAt = a.now // the view's may be hours ago, and no requestor continues from an answer that was cut off
	} else if a.base {
		a.now = view.Clock() // lifetimes are counted from the base time in the message
	}
	if refused != nil {
		return a.refuse(refused), nil
	}
	return a.prepare(r, &q), nil
}

// withoutView makes the answer of a node that cannot prove that it is up to date. A query that is refused for another reason keeps that
// status, because it must not end its connection.
func (a *Answer) withoutView(ctx context.Context, refused *refusal, err error) (*Answer, error) {
	if a.base {
		a.baseAt, a.dated = a.engine.clock()
	}
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case refused != nil:
		return a.refuse(refused), nil
	case a.over == UDP:
		return nil, &DiscardError{Reason: DiscardNotFresh, Err: err}
	}
	a.engine.config.Logger.Debug("cannot prove that this node is up to date; answering QueryTerminated", "error", err)
	a.failed = true
	return a.refuse(refuse(dhcpv6.StatusQueryTerminated, "this server is not up to date; ask another")), nil
}

// acceptable returns why a message gets no answer at all.
func (e *Engine) acceptable(m dhcpv6.Message) error {
	if m.Type != dhcpv6.MessageLeasequery {
		return &DiscardError{Reason: DiscardType}
	}
	if err := e.addressed(m); err != nil {
		return err
	}
	if _, ok := m.Options.First(dhcpv6.OptionLQQuery); !ok {
		return &DiscardError{Reason: DiscardNoQuery}
	}
	return nil
}

// addressed returns why a message cannot be answered: its sender does not identify itself, or means another server.
func (e *Engine) addressed(m dhcpv6.Message) error {
	switch v, _ := m.Options.First(dhcpv6.OptionClientID); {
	case len(v) == 0:
		return &DiscardError{Reason: DiscardNoClientID}
	case len(v) > maxDUID:
		return &DiscardError{Reason: DiscardLongClientID}
	case e.foreign(m):
		return &DiscardError{Reason: DiscardForeignServerID, Err: errOtherServer}
	}
	return nil
}

// maxDUID is the longest DUID, in octets (RFC 8415 11.1).
const maxDUID = 130

// foreign reports whether a message is meant for another server.
func (e *Engine) foreign(m dhcpv6.Message) bool {
	v, ok := m.Options.First(dhcpv6.OptionServerID)
	return ok && !bytes.Equal(v, e.state.ServerDUID())
}

// Refuse builds a reply that refuses the message m with the status s, and appends the reply to dst. The reply is a LEASEQUERY-REPLY, or a
// REPLY if m is STARTTLS (RFC 7653 8.2). The error wraps ErrDiscard if m must get no reply.
func (e *Engine) Refuse(dst []byte, m dhcpv6.Message, s dhcpv6.Status, text string) ([]byte, error) {
	kind := dhcpv6.MessageLeasequeryReply
	if m.Type == dhcpv6.MessageStartTLS { // its options are ignored (RFC 7653 6.2.2)
		kind = dhcpv6.MessageReply
	} else if err := e.addressed(m); err != nil {
		return dst, err
	}
	dst = e.appendIdentities(dhcpv6.AppendHeader(dst, kind, m.TransactionID), m)
	if m.Type == dhcpv6.MessageActiveLeasequery || m.Type == dhcpv6.MessageLeasequery && wantsBaseTime(m) {
		if at, ok := e.clock(); ok {
			dst = appendBaseTime(dst, at)
		}
	}
	e.config.Metrics.refused(s)
	return dhcpv6.StatusCode{Status: s, Text: text}.AppendBinary(dst)
}

func (e *Engine) appendServerID(dst, duid []byte) []byte {
	return append(appendHeader(dst, dhcpv6.OptionServerID, len(duid)), duid...)
}

// prepare finds the clients that the query selects in the view, and makes the answer ready to stream.
func (a *Answer) prepare(r Request, q *query) *Answer {
	a.obey(r, q)
	if q.span.hasStart || q.span.hasEnd {
		s := q.span.changes(a.view.Clock())
		a.span = &s
	}
	if refused := a.resolve(q); refused != nil {
		if a.partial { // the link may be newer than the view
			return a
		}
		return a.refuse(refused)
	}
	if a.over == UDP {
		a.settleLink(q)
	} else {
		a.plain = a.wantsPlain()
	}
	return a
}

// obey applies the policy to the answer: which bindings and options the requestor may see, and whether and where it gets relay data.
func (a *Answer) obey(r Request, q *query) {
	config := &a.engine.config
	mode := config.RelayData
	a.hidden = hiddenOptions(config.Sensitive)
	a.restrictor = a.spare.restrictor.of(r.Requestor, r.Peer.Addr())
	if r.Requestor != nil {
		if r.Requestor.RelayData != RelayDataDefault {
			mode = r.Requestor.RelayData
		}
		switch {
		case len(r.Requestor.Sensitive) == 0:
		case len(a.hidden) == 0:
			a.hidden = r.Requestor.Sensitive
		default:
			a.spare.hidden = append(append(a.spare.hidden[:0], a.hidden...), r.Requestor.Sensitive...)
			a.hidden = a.spare.hidden
		}
	}
	a.beside = a.over == UDP && r.Requestor.place(config.RelayDataPlace) == RelayDataInMessage
	a.requested = q.requested
	a.relayData = (mode == RelayDataAlways || q.asks(dhcpv6.OptionLQRelayData)) && !a.hidden.has(uint16(dhcpv6.OptionLQRelayData))
}
