package leasequery

import (
	"cmp"
	"context"
	"fmt"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// maxStartAhead is how far a start time may be ahead of the cluster's clock, in milliseconds. RFC 7653 sets no such limit. Some tolerance is needed,
// because the requestor may have received a base time that this node has not reached yet.
const maxStartAhead = 5000

// Subscribe starts a subscription for an ACTIVELEASEQUERY (RFC 7653 6.2.1). The caller must close the Subscription. If the request is
// refused, Subscribe still returns a Subscription, whose only message contains the error status. The error wraps ErrDiscard if the message
// gets no answer; any other error comes from ctx.
func (e *Engine) Subscribe(ctx context.Context, r Request) (*Subscription, error) {
	if r.Message.Type != dhcpv6.MessageActiveLeasequery {
		return nil, &DiscardError{Reason: DiscardType}
	}
	if err := e.checkIdentities(r.Message); err != nil {
		return nil, err
	}
	r.Over = TCP
	s := &Subscription{engine: e, excerpt: excerpt{wholeUpTo: wholeClient}}
	s.reporter = changeReporter{filter: &s.filter, isSubscription: true, lastChange: allChanges.to}
	s.messages.begin(r.Message)
	var err error
	if s.refused, err = s.begin(ctx, &r); err != nil {
		return nil, err
	}
	s.messages.serverDUID = e.state.ServerDUID()
	if !s.messages.hasBaseTime { // even a refusal must have a base time (RFC 7653 9.3)
		s.messages.setBaseTime(clockOf(e.state))
	}
	return s, nil
}

// begin parses the query, checks the requestor's rights, and finds the first change. It returns an error only if ctx ends.
func (s *Subscription) begin(ctx context.Context, r *Request) (*refusal, error) {
	q, refused := parseActive(r.Message)
	s.kind = q.kind
	if refused = cmp.Or(refused, r.Requestor.checkSubscription(q.kind)); refused != nil {
		return refused, nil
	}
	view, err := s.engine.awaitFirstView(ctx)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		s.engine.config.Logger.Debug("cannot prove that this node is up to date; refusing a subscription with QueryTerminated", "error", err)
		return refuseOutdated(), nil
	}
	defer view.Release()
	s.messages.setBaseTime(view.Clock())
	s.filter.restrictor.begin(r.Requestor, r.Peer.Addr())
	s.encoder.options.choose(&s.engine.config, r, &q)
	s.encoder.room = maxMessage
	if refused := s.selectChanges(view, &q); refused != nil {
		return refused, nil
	}
	s.start(view, &q)
	s.beginSharing()
	return nil, nil
}

// selectChanges sets the filter and the links, which together decide whether a change is sent.
func (s *Subscription) selectChanges(view binding.History, q *query) *refusal {
	if !q.link.IsUnspecified() {
		s.links.begin(view, q.link)
		// With a start time, the link's last leases may have ended since. Those ends must still be sent.
		if len(s.links.selected) == 0 && !q.span.hasStart {
			return refuseUnknownLink(q.link)
		}
	}
	s.filter.sought = binding.Query{By: binding.By(q.kind), Value: q.value}
	switch q.kind {
	case dhcpv6.QueryByRelayID:
		s.relay = s.engine.relays.begin(q.value)
	case dhcpv6.QueryByAddress:
		s.filter.address, s.excerpt.address = q.address, q.address
		return s.checkAddress(view, q)
	}
	return nil
}

// checkAddress checks the address of a subscription by address. It returns the refusal that a bulk query for the same address would get, or nil.
func (s *Subscription) checkAddress(view binding.View, q *query) *refusal {
	bulk := selection{filter: filter{view: view, now: view.Clock(), restrictor: s.filter.restrictor}}
	if q.span.hasStart {
		return bulk.selectChangedAddress(q.address, s.links.selected, newSpanReporter(s.engine, &bulk.filter, q.span, false).hasReport)
	}
	return bulk.selectAddress(q.address, s.links.selected)
}

// start sets the subscription's first position in the sequence of changes (RFC 7653 8.4.1). If the subscription cannot catch up from the query's
// start time, the requestor gets DataMissing.
func (s *Subscription) start(view binding.History, q *query) {
	s.engine.config.Metrics.countSubscription(q.kind)
	now := view.Clock()
	s.skipTo(view)
	s.newest = view.Change()
	if !q.span.hasStart {
		return
	}
	from := timeNear(q.span.start, now)
	switch {
	case from < view.HistorySince():
		s.markDataMissing(lostAtStart, "changes before base time %d are no longer kept", baseTimeAbove(view.HistorySince()))
	case from > now+maxStartAhead:
		s.markDataMissing(lostAhead, "the start time is %d s in the future", (from-now)/1000)
	case from <= s.engine.state.PolicyChanged():
		s.markDataMissing(lostSight, "the policy has changed since the start time")
	case s.links.address.IsValid() && from <= view.Reselected():
		s.markDataMissing(lostLinks, "the link-address %v may have selected other links at the start time", s.links.address)
	default:
		s.catchingUp, s.target = true, view.Change()
		s.position = min(binding.ChangesFrom(from), s.position)
		s.seen = min(from, now)
	}
}

// skipTo advances the subscription's position past all changes that the view contains.
func (s *Subscription) skipTo(view binding.History) {
	s.position, s.seen = horizon(view), view.Clock()
}

// baseTimeAbove rounds t up to a whole second, and returns the result as a base time (RFC 7653 6.3.1).
func baseTimeAbove(t binding.Time) uint32 { return (t + 999).BaseTime() }

// markDataMissing records that the subscription cannot send some changes. The next message reports this with DataMissing.
func (s *Subscription) markDataMissing(why lost, format string, args ...any) {
	s.missing, s.catchingUp = fmt.Sprintf(format, args...), false
	s.isMidClient, s.excerpt.place = false, 0
	s.dropMarks()
	s.forgetPast()
	s.leaveDispatcher()
	s.engine.config.Metrics.countDataMissing(why)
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
		s.markDataMissing(lostSight, "what this requestor may see has changed")
	}
	out, err = s.appendMissing(dst)
	return out, true, err
}
