package leasequery

import (
	"cmp"
	"context"
	"errors"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// ErrClosed is returned when an Answer or a Subscription is used after its last message or after Close.
var ErrClosed = errors.New("answer is closed")

// Answer builds the answer to one query, one message at a time. Over UDP there is only one. It is not safe for concurrent use.
type Answer struct {
	engine *Engine
	clock  clock

	// The steps of a query, in the order of the package comment.
	query     query
	selection selection
	leases    leaseReporter
	span      *spanReporter // used instead of the field leases if the query has a start time or an end time
	encoder   encoder
	messages  messages
	facts     endFacts

	sent   counts
	closed bool
}

// Begin starts the answer to a LEASEQUERY. The caller must close the Answer. The error wraps ErrDiscard if the message gets no answer; any
// other error comes from ctx. If the node cannot prove that it is up to date, a query over TCP gets the status QueryTerminated
// (RFC 5460 7.2), after the leases if the answer is partial.
func (e *Engine) Begin(ctx context.Context, r Request) (*Answer, error) {
	if err := e.checkQuery(r.Message); err != nil {
		return nil, err
	}
	r.Envelope = 0 // only a Batch answers queries that came through relays
	a := &Answer{engine: e}
	a.messages.begin(r.Message)
	a.readRequest(&r)
	if a.facts.refused == nil || a.query.baseTime { // a refusal needs a view only for its base time
		if err := a.takeView(ctx); err != nil {
			return nil, err
		}
	}
	a.messages.serverDUID = e.state.ServerDUID() // a node that has just started may have received it only now
	if a.facts.refused == nil {
		a.selectClients(&r)
	}
	return a, nil
}

// readRequest parses the query, and checks that the requestor may send it.
func (a *Answer) readRequest(r *Request) {
	refused := a.query.parse(r.Message, r.Over)
	if refused == nil {
		refused = r.Requestor.checkQueryType(a.query.kind)
	}
	a.facts.over, a.facts.refused = r.Over, refused
}

// takeView gets the view from which the whole answer is built, and sets the answer's clock. The error wraps ErrDiscard if the query must get no
// answer. Any other error comes from ctx.
func (a *Answer) takeView(ctx context.Context) error {
	view, alone, err := a.engine.awaitView(ctx, a.query.span.isSet())
	if err != nil {
		return a.refuseWithoutView(ctx, err)
	}
	a.selection.filter.view = view
	a.facts.alone, a.facts.mayLack = alone, alone != nil
	a.clock = startClock(a.engine.state, alone)
	if a.query.baseTime {
		at := view.Clock()
		if alone != nil { // the view may be hours old, and no requestor continues from a partial answer
			at = a.clock.now
		}
		a.clock = newFixedClock(at) // lifetimes count from the base time (RFC 7653 6.3.1)
		a.messages.setBaseTime(at)
	}
	return nil
}

// refuseWithoutView refuses the query because the node cannot prove that it is up to date. Over TCP, it records the status QueryTerminated and
// returns nil. Over UDP, it returns a DiscardError. A query that is already refused keeps its status. If ctx has ended, the result is the error of
// ctx.
func (a *Answer) refuseWithoutView(ctx context.Context, why error) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case a.facts.refused != nil: // a wrong query keeps its status, because it must not end the connection
	case a.facts.over == UDP:
		return &DiscardError{Reason: DiscardNotFresh, Err: why}
	default:
		a.engine.config.Logger.Debug("cannot prove that this node is up to date; answering QueryTerminated", "error", why)
		a.facts.refused, a.facts.outdated = refuseOutdated(), true
	}
	if a.query.baseTime {
		a.messages.baseTime, a.messages.hasBaseTime = a.engine.readBaseTime()
	}
	return nil
}

// selectClients applies the requestor's rights, and finds the clients that the query selects.
func (a *Answer) selectClients(r *Request) {
	q, f := &a.query, &a.selection.filter
	f.now = a.clock.now
	f.restrictor.begin(r.Requestor, r.Peer.Addr())
	a.encoder.options.choose(&a.engine.config, r, q)
	a.encoder.room = r.Over.room() - r.Envelope

	var refused *refusal
	if q.span.isSet() {
		a.span = newSpanReporter(a.engine, f, q.span, a.encoder.options.relayData)
		refused, a.facts.refusedIfEmpty = a.selection.beginSpan(q, a.span.hasReport)
	} else {
		a.leases.begin(r.Over, a.encoder.options.relayData)
		if r.Over == TCP && !q.baseTime && !a.facts.mayLack { // renewals do not matter with a fixed clock, or on a node that is cut off
			a.leases.renewals.begin(a.engine, f.view.Clock())
		}
		refused = a.selection.begin(q, r.Over)
		a.facts.unwatched = a.selection.findUnwatched(q, refused)
	}
	// A partial answer is not refused for an unknown link, because the link may exist and be newer than the view.
	if !a.Partial() {
		a.facts.refused = refused
	}
}

// Next appends the next message of the answer to dst, without the TCP length prefix, and reports whether more messages follow. It returns
// ErrClosed if the answer has already ended or is closed. Over UDP the error wraps ErrDiscard if a partial answer has found no lease.
func (a *Answer) Next(dst []byte) (out []byte, more bool, err error) {
	if a.closed || a.messages.ended {
		return dst, false, ErrClosed
	}
	a.clock.noteBuffer(dst)
	switch {
	case a.facts.over == UDP:
		out, err = a.appendDatagram(dst)
	case a.encoder.hasRest() || a.nextClient():
		out, more = a.appendClient(dst), true
	default:
		out, err = a.appendEnding(dst)
	}
	a.clock.noteBuffer(out)
	return out, more, err
}

// nextClient gives the encoder the next report. It returns false if the answer must end.
func (a *Answer) nextClient() bool {
	var r *report
	switch {
	case a.facts.refused != nil:
	case a.span != nil:
		r, a.facts.outdated = a.span.next(&a.selection, &a.clock)
	default:
		r, a.facts.outdated = a.leases.next(&a.selection, &a.clock)
	}
	if r == nil {
		return false
	}
	a.encoder.begin(r)
	a.sent.add(1, len(r.chosen))
	return true
}

// appendClient appends a message with the data of one client. The first message of an answer is a LEASEQUERY-REPLY. Each later message is a
// LEASEQUERY-DATA (RFC 5460 7.2).
func (a *Answer) appendClient(dst []byte) []byte {
	start, isFirst := len(dst), !a.messages.started
	dst = a.messages.appendNext(dst)
	switch { // the errors of AppendBinary are ignored, because these status texts are always short enough
	case !isFirst:
	case a.facts.alone != nil: // announce the partial answer in the first message, so that the requestor can ask another node at once
		dst, _ = dhcpv6.StatusCode{Status: dhcpv6.StatusSuccess, Text: a.facts.alone.Reason()}.AppendBinary(dst)
	case a.facts.unwatched != "":
		dst, _ = markUnwatched(a.facts.unwatched, true).AppendBinary(dst)
	}
	return a.encoder.appendClientData(dst, start, a.clock.now)
}

// appendDatagram appends the only message of an answer over UDP. The message contains either the data of one client, or the list of the client's
// links (RFC 5007 4.4.1). If there is nothing to send, or too much for a datagram, appendEnding builds the message.
func (a *Answer) appendDatagram(dst []byte) ([]byte, error) {
	start := len(dst)
	switch links := a.selection.clientLinks; {
	case a.nextClient():
		dst = a.encoder.appendClientData(a.messages.appendReply(dst), start, a.clock.now)
		a.facts.tooLarge = a.encoder.hasRest()
	case len(links) > 0:
		dst = appendClientLinks(a.messages.appendReply(dst), links)
		a.facts.tooLarge = len(dst)-start > a.encoder.room
	default:
		return a.appendEnding(dst)
	}
	if a.facts.tooLarge {
		a.sent = counts{}
		return a.appendEnding(dst[:start])
	}
	a.messages.ended = true
	return dst, nil
}

// appendEnding appends the last message of the answer, with the status that decideEnding chooses. If the query must get no reply, the error wraps
// ErrDiscard.
func (a *Answer) appendEnding(dst []byte) ([]byte, error) {
	a.facts.hasClients = a.messages.started
	status, isSilent := decideEnding(&a.facts)
	if isSilent {
		a.messages.ended = true
		return dst, a.engine.errPartial
	}
	return a.messages.appendLast(dst, status, a.engine.config.Metrics)
}

// Abort appends a message that ends the answer early with a status: a LEASEQUERY-REPLY if it is the first message of the answer, otherwise
// a LEASEQUERY-DONE (RFC 5460 7.2).
func (a *Answer) Abort(dst []byte, s dhcpv6.Status, text string) ([]byte, error) {
	if a.closed || a.messages.ended {
		return dst, ErrClosed
	}
	a.facts.aborted = &refusal{Status: s, Text: text}
	return a.appendEnding(dst)
}

// Run is a fast path for Next: it builds the same messages several times faster. It appends the next messages of the answer to dst, each
// with its TCP length prefix (RFC 5460 5.1), and returns the number of messages. It stops when len(dst) reaches the limit in the argument
// "stop". Run handles only clients for which the answer contains bindings alone, without client options or relay data. After Run, call Next
// for the next message.
func (a *Answer) Run(dst []byte, stop int) (out []byte, messages int) {
	isBetweenClients := a.messages.started && !a.messages.ended && !a.encoder.hasRest() && !a.leases.parts.hasNext()
	if a.selection.plain == nil || !a.encoder.options.none || !isBetweenClients {
		return dst, 0
	}
	a.clock.noteBuffer(dst)
	out, clients, bindings := a.selection.plain.AppendPlain(dst, stop, a.messages.makeDataHeader(), a.clock.tick())
	a.clock.noteBuffer(out)
	a.sent.add(clients, bindings)
	return out, clients
}

// ReadClock makes the answer read the clock again, so that the next messages have current lifetimes. If several answers write into one
// shared buffer in turn, call ReadClock before each answer's turn. With a shared buffer, Next cannot detect that the earlier messages were
// sent, and so cannot know that it should read the clock.
func (a *Answer) ReadClock() { a.clock.readAgain() }

// Failed reports whether the server was unable to answer the query. If so, the caller must send the message with the status, and then close
// the connection (RFC 5460 7.4).
func (a *Answer) Failed() bool { return a.facts.closesConnection() }

// Partial reports whether the answer may be missing leases, because the node is cut off or no agent watches a source. A partial answer is not a failure:
// the connection must stay open for the other answers.
func (a *Answer) Partial() bool { return a.facts.mayLack || a.facts.unwatched != "" }

// Result returns a summary of what the answer has sent so far. It may be called after Close.
func (a *Answer) Result() Result {
	return newResult(a.query.kind, cmp.Or(a.facts.refused, a.messages.status), a.sent.bindings, a.encoder.options.relayData)
}

// Pinned returns how many octets of old state stay in memory only because of this answer's view.
func (a *Answer) Pinned() int64 { return leaseview.Pinned(a.selection.filter.view) }

// Kept returns how many octets of old state stay in memory because of this answer's view and all newer views.
func (a *Answer) Kept() int64 { return leaseview.Kept(a.selection.filter.view) }

// Close ends the answer to a leasequery and releases its view. A second call does nothing.
func (a *Answer) Close() {
	if a.closed {
		return
	}
	a.closed = true
	a.engine.config.Metrics.countAnswers(a.query.kind, 1, a.sent)
	if view := a.selection.filter.view; view != nil {
		view.Release()
	}
	a.selection, a.clock = selection{}, clock{}
	a.facts.alone = nil
}

// reset clears the data of the previous query, so that a Batch can reuse the Answer. The view stays open.
func (a *Answer) reset() {
	a.selection.reset()
	a.sent, a.encoder.options.relayData = counts{}, false
	a.query.kind, a.facts = 0, endFacts{over: UDP}
	a.messages.status = nil
}

// releaseView releases the view of a Batch, and keeps the buffers for reuse. It also clears all pointers into the view, because these pointers would
// keep old state in memory.
func (a *Answer) releaseView() {
	a.reset()
	a.selection.release()
	a.leases.forget()
}
