package bulk

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/active"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// subscription is the answer to an ACTIVELEASEQUERY (RFC 7653 9.3): *leasequery.Subscription. Unlike other answers it continues until it is
// refused or has to end: until then Next reports that more follows, and may append nothing.
type subscription interface {
	answer
	// Waiting reports, after Next has appended nothing, whether there is nothing to send until the next change. If it is false, call Next
	// again: Next has searched some changes, and none was for this requestor.
	Waiting() bool
	// Idle is like Next, but if there is nothing to send, it appends a keepalive LEASEQUERY-DATA (RFC 7653 8.4).
	Idle(dst []byte) (out []byte, more bool, err error)
	// LoseSight appends a message with the status DataMissing, because the requestor's rights have changed. Call Abort afterwards.
	LoseSight(dst []byte) (out []byte, more bool, err error)
	// Pause releases the view of the state. The next call of Next takes a new view.
	Pause()
	// Behind reports whether the subscription has many old changes to look through.
	Behind() bool
	// WakeWith sets the function that is called when a subscription that waits may have something to send.
	WakeWith(wake func())
}

var _ subscription = (*leasequery.Subscription)(nil)

// Reasons for ending a connection that has a subscription, in addition to those in conn.go.
const (
	endUnsubscribed reason = "unsubscribed" // the requestor closed its sending side, which ends a subscription at once
	endRefused      reason = "refused"      // the subscription was refused with an error status (RFC 7653 9.3)
	endStopped      reason = "stopped"      // the subscription could not continue, mostly because the node is no longer up to date
)

// Reasons for refusing a subscription, in addition to those of active.Hub.
const (
	refusedOff       = "off"       // active leasequery is not enabled
	refusedInsecure  = "insecure"  // requested without TLS
	refusedExclusive = "exclusive" // requested beside another query
	refusedRetiring  = "retiring"  // the server is about to stop
	refusedStatus    = "status"    // refused because of the query's content; the metric of statuses has the cause
)

// offer allows subscriptions over TCP. Call it before Run. changed returns a channel that the next change closes.
func (s *Server) offer(subscribe func(context.Context, leasequery.Request) (subscription, error), changed func() <-chan struct{}) {
	s.subscribe = subscribe
	s.hub = active.NewHub(s.config().Active, changed, s.metrics.active)
}

// refusal is the status that an ACTIVELEASEQUERY, or a query beside a subscription, gets instead of an answer.
type refusal struct {
	why    string // for the metric; empty: it is not refused
	status dhcpv6.Status
	text   string
}

// subscribable returns why a subscription cannot begin on this connection now (RFC 7653 9.1, 9.2, 9.4).
func (c *conn) subscribable() refusal {
	switch {
	case c.server.hub == nil:
		return refusal{refusedOff, dhcpv6.StatusNotSupported, "active leasequery is not available"}
	case !c.secure() && !c.server.config().Active.Insecure:
		return refusal{refusedInsecure, dhcpv6.StatusNotAllowed, wording.ActiveNeedsTLS}
	case c.occupied():
		return refusal{refusedExclusive, dhcpv6.StatusMalformedQuery, "a subscription needs a connection of its own"}
	case c.server.retiring.Load():
		return refusal{refusedRetiring, dhcpv6.StatusQueryTerminated, "the server is about to stop; ask another"}
	}
	switch why := c.join(); why {
	case "":
		return refusal{}
	case active.RefusedRequestor:
		return refusal{why, dhcpv6.StatusQueryTerminated, "this requestor has too many subscriptions"}
	default:
		return refusal{why, dhcpv6.StatusQueryTerminated, "too many subscriptions; ask another server"}
	}
}

// startSubscription begins the subscription that an ACTIVELEASEQUERY asks for. If it is refused, the connection ends after the running
// answers (RFC 7653 9.3), unless it already has a subscription.
func (c *conn) startSubscription(m message) error {
	if r := c.subscribable(); r.why != "" {
		refused, err := c.refuse(m, r.status, r.text)
		if err != nil || !refused {
			return err
		}
		c.server.metrics.active.Refused.WithLabelValues(r.why).Inc()
		if r.status == dhcpv6.StatusQueryTerminated && r.why != refusedRetiring {
			c.begun[len(c.begun)-1].outcome.End = querylog.Limited
		}
		if c.subscribed() {
			return nil
		}
		return errStop
	}
	q := &query{id: m.id, arrived: time.Now(), joined: true}
	if entered, err := c.admit(q); !entered {
		c.leaveHub(q)
		return err
	}
	if c.server.retiring.Load() { // Retire may have checked this connection before the subscription began
		c.retire()
	}
	if !c.judge() {
		return c.barBegun(q, m)
	}
	sub, err := c.server.subscribe(c.ctx, c.request(m))
	_, err = c.take(q, m, sub, err)
	return err
}

// occupied reports whether any query runs on the TCP connection, so that it cannot have a subscription.
func (c *conn) occupied() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.busy()
}

// subscribed reports whether the TCP connection has a subscription.
func (c *conn) subscribed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subscription != nil && !c.subscription.ended
}

// refuseQuery refuses a query on a TCP connection that has a subscription; the subscription continues (RFC 7653 9.4).
func (c *conn) refuseQuery(m message) error {
	_, err := c.refuse(m, dhcpv6.StatusMalformedQuery, "this connection has a subscription; send queries on another connection")
	return err
}

// leaveHub removes q from the hub, so that it does not count toward the limits of subscriptions.
func (c *conn) leaveHub(q *query) {
	if q.joined {
		q.joined = false
		c.server.hub.Leave(c, &c.requestor.subscriptions)
	}
}

// Wake notifies the connection's sender that the subscription may have changes to send. The hub calls it.
func (c *conn) Wake() {
	c.news.Store(true)
	signal(c.wake)
}
