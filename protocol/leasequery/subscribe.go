package leasequery

import (
	"context"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// ahead is how far a start time may lie in the future of the cluster's clock, in milliseconds (RFC 7653 leaves this open): the requestor
// may have got a base time that this node has not reached yet.
const ahead = 5000

// Subscribe starts a subscription for an ACTIVELEASEQUERY (RFC 7653 6.2.1). The caller must close the Subscription. If the request is
// refused, Subscribe still returns a Subscription, whose only message contains the error status. The error wraps ErrDiscard if the message
// gets no answer; any other error comes from ctx.
func (e *Engine) Subscribe(ctx context.Context, r Request) (*Subscription, error) {
	if r.Message.Type != dhcpv6.MessageActiveLeasequery {
		return nil, &DiscardError{Reason: DiscardType}
	}
	if err := e.addressed(r.Message); err != nil {
		return nil, err
	}
	client, _ := r.Message.Options.First(dhcpv6.OptionClientID)
	s := &Subscription{whole: wholeClient, answer: Answer{engine: e, over: TCP, base: true, id: r.Message.TransactionID,
		clientID: slices.Clone(client), serverDUID: e.state.ServerDUID()}}
	if e.history == nil {
		return s.refuse(refuse(dhcpv6.StatusNotSupported, "this server has no history of changes")), nil
	}
	s.history = e.history
	q, refused := parseActive(r.Message)
	s.answer.kind = q.kind
	if refused == nil {
		refused = r.Requestor.subscribes(q.kind)
	}
	if refused != nil {
		return s.refuse(refused), nil
	}
	if err := s.begin(ctx, r, &q); err != nil {
		return nil, err
	}
	return s, nil
}

// subscribes returns why the requestor may not subscribe with a query of this type; 0 means everything.
func (r *Requestor) subscribes(q dhcpv6.QueryType) *refusal {
	switch {
	case r != nil && r.NoActive:
		return refuse(dhcpv6.StatusNotAllowed, "this requestor may not subscribe")
	case r.Allows(q):
		return nil
	case q == 0:
		return refuse(dhcpv6.StatusNotAllowed, "this requestor may not subscribe to everything")
	}
	return refuse(dhcpv6.StatusNotAllowed, "this requestor may not use %v", q)
}

// parseActive reads an ACTIVELEASEQUERY. It is like a LEASEQUERY, or has no OPTION_LQ_QUERY, and then asks for everything.
func parseActive(m dhcpv6.Message) (q query, r *refusal) {
	if m.Options.Count(dhcpv6.OptionLQQuery) > 0 {
		r = q.parse(m, TCP)
	} else {
		r = q.parseEverything(m.Options)
	}
	if r == nil && q.span.hasEnd {
		r = refuse(dhcpv6.StatusMalformedQuery, "OPTION_LQ_END_TIME in ACTIVELEASEQUERY")
	}
	return q, r
}

// parseEverything reads an ACTIVELEASEQUERY without OPTION_LQ_QUERY.
func (q *query) parseEverything(o dhcpv6.Options) *refusal {
	q.link = unspecified
	if r := q.parseRequested(nil, o); r != nil {
		return r
	}
	if r := q.span.parseTimes(o, nil); r != nil {
		return r
	}
	return checkVSS(o)
}

// begin takes the view at the moment when the subscription is accepted, and finds where the subscription starts. It returns an error only
// if ctx ends.
func (s *Subscription) begin(ctx context.Context, r Request, q *query) error {
	a := &s.answer
	view, err := a.engine.viewForSubscription(ctx)
	a.serverDUID = s.history.ServerDUID()
	if err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		a.engine.config.Logger.Debug("cannot prove that this node is up to date; refusing a subscription with QueryTerminated", "error", err)
		s.refuse(refuse(dhcpv6.StatusQueryTerminated, "this server is not up to date; ask another"))
		return nil
	}
	defer view.Release()
	h, ok := view.(binding.History)
	if !ok {
		s.refuse(refuse(dhcpv6.StatusNotSupported, "this server has no history of changes"))
		return nil
	}
	a.view, a.now, a.baseAt, a.dated = view, view.Clock(), view.Clock(), true
	a.obey(r, q)
	a.hideActive(r.Requestor)
	if refused := s.resolve(h, q); refused != nil {
		s.refuse(refused)
	} else {
		s.start(h, q)
		s.beginSharing()
	}
	a.view, a.holders = nil, nil
	return nil
}

// hideActive hides the options that subscriptions must not show (RFC 7653 9.3).
func (a *Answer) hideActive(r *Requestor) {
	hidden := slices.Concat(a.hidden, hiddenOptions(a.engine.config.ActiveSensitive))
	if r != nil {
		hidden = append(hidden, r.ActiveSensitive...)
	}
	a.hidden = hidden
	a.relayData = a.relayData && !hidden.has(uint16(dhcpv6.OptionLQRelayData))
}

// resolve finds out which changes the subscription must send. The links that a link-address selects are read again when they change. When a
// requestor comes back, its link-address may select no link any more, because the last leases there have ended meanwhile. That is no error:
// these ends must still be sent.
func (s *Subscription) resolve(view binding.History, q *query) *refusal {
	a := &s.answer
	if !q.link.IsUnspecified() {
		s.linkAddress, s.linksAsked = q.link, view.LinksChanged()
		s.asked = []binding.LinkID{} // not nil, and neither is s.links: nil would select every link
		if s.links = view.SelectLinks([]binding.LinkID{}, q.link); len(s.links) == 0 && !q.span.hasStart {
			return refuse(dhcpv6.StatusNotConfigured, "no link has the link-address %v", q.link)
		}
	}
	if q.kind == dhcpv6.QueryByRelayID {
		s.relay = a.engine.relays.begin(q.value)
	}
	if q.kind == dhcpv6.QueryByAddress {
		find := a.resolveAddress
		if q.span.hasStart { // an end may have to be sent
			since := q.span.changes(view.Clock())
			a.span, find = &since, a.resolveChanged
		}
		if r := find(q.address, s.links); r != nil {
			return r
		}
		a.span, a.cursor, a.spare.cursor = nil, nil, nil
		a.around = q.address
	}
	a.selection = binding.Query{By: binding.By(q.kind), Value: q.value}
	return nil
}

// start finds the change after which the subscription begins (RFC 7653 8.4.1).
func (s *Subscription) start(view binding.History, q *query) {
	s.answer.engine.config.Metrics.subscribed(q.kind)
	now := view.Clock()
	s.skipTo(view)
	s.newest = view.Change()
	if !q.span.hasStart {
		return
	}
	from := timeNear(q.span.start, now)
	switch {
	case from < view.HistorySince():
		s.lose(lostAtStart, "changes before base time %d are no longer kept", baseTimeAbove(view.HistorySince()))
	case from > now+ahead:
		s.lose(lostAhead, "the start time is %d s in the future", (from-now)/1000)
	case from <= s.answer.engine.policyChanged():
		s.lose(lostSight, "the policy has changed since the start time")
	case s.linkAddress.IsValid() && from <= reselected(view):
		s.lose(lostLinks, "the link-address %v may have selected other links at the start time", s.linkAddress)
	default:
		s.catchingUp, s.target = true, view.Change()
		s.position = min(binding.ChangesFrom(from), s.position)
		s.seen = min(from, now)
	}
}

// reselected returns when a link-address last began or ceased to select a link with clients; 0 if the view does not know.
func reselected(view binding.History) binding.Time {
	if v, ok := view.(interface{ Reselected() binding.Time }); ok {
		return v.Reselected()
	}
	return 0
}

// skipTo moves the position after everything that the view contains.
func (s *Subscription) skipTo(view binding.History) {
	s.position, s.seen = horizon(view), view.Clock()
}

// baseTimeAbove returns the first whole second at or after t, as a subscription's base time (RFC 7653 6.3.1).
func baseTimeAbove(t binding.Time) uint32 { return (t + 999).BaseTime() }

// lose records that the subscription cannot send some changes. The next message reports this with DataMissing.
func (s *Subscription) lose(why lost, format string, args ...any) {
	s.missing, s.catchingUp = fmt.Sprintf(format, args...), false
	s.marks, s.next, s.upTo, s.answer.pending = s.marks[:0], 0, 0, false
	s.excerpt.place = 0
	s.forgetPast()
	s.leaveDispatcher()
	s.answer.engine.config.Metrics.lost(why)
}

// LoseSight appends a message with the status DataMissing (RFC 7653 8.4.1). Call it when the requestor's rights have changed. The requestor
// may then be allowed to see other leases, but the subscription would not report those leases until they change.
//
// After LoseSight, call only Abort. The messages of both have the same base time (OPTION_LQ_BASE_TIME). All changes before that time have
// been sent. LoseSight needs no view, so it also works on a node that is out of date. If the subscription was refused or has ended,
// LoseSight appends nothing and returns more == false.
func (s *Subscription) LoseSight(dst []byte) (out []byte, more bool, err error) {
	if s.closed || s.Failed() {
		return dst, false, nil
	}
	if s.missing == "" { // otherwise DataMissing is already pending
		s.Pause()
		s.askDispatcher()
		s.lose(lostSight, "what this requestor may see has changed")
	}
	out, err = s.appendMissing(dst)
	return out, true, err
}
