package requestor

import (
	"errors"
	"fmt"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// DefaultMaxBindings is how many bindings a Replica holds at most, unless another limit is given.
const DefaultMaxBindings = 16 << 20

// ErrDataMissing says that a server no longer has all changes that a subscription with ActiveQuery.NoTable asked for (RFC 7653 8.4.1).
var ErrDataMissing = errors.New("the server no longer has all changes")

// ActiveQuery is what Watch subscribes to (RFC 7653 6.2.1).
type ActiveQuery struct {
	// Query is the filter: any type that a bulk query may have, with the values that it needs, or no type at all for every change. StartTime
	// is where to continue: a base time from a server of the same cluster; nil means now. EndTime must not be set (RFC 7653 6.3.3). BaseTime
	// need not be set: base times are always requested.
	Query
	// Full also reports everything that exists already, as if data had been missing from the beginning, before EventCatchUpComplete. With
	// StartTime the changes since then come first, among them the ends of bindings that Table does not have.
	Full bool
	// Recover has the bulk queries that together return everything, for a subscription without a type. RFC 5460 has no query for everything,
	// so the caller must say what to ask for when data is missing, for example each of its links. Without Recover only known bindings are
	// looked up again, and EventCatchUpComplete says Partial. A subscription with a type recovers with its own query, and Recover must be
	// empty.
	Recover []Query
	// Strict makes the recovery fail, and start again later, when a server answers NotConfigured to one of its bulk queries. Without Strict
	// this counts as an answer: no client is there, and the known bindings there have ended.
	Strict bool
	// Found, if not nil, is called with each readable client in the bulk answers of a recovery, even if the subscription has already reported
	// the same or something newer, so that there is no event. by says which query of Recover it answers, counted from 1; it is 0 without
	// Recover. Found is called like the handler, before the event if there is one; if it returns an error, Watch ends and returns this error.
	Found func(by int, c *Client) error
	// Table stores the bindings of the subscription, so that Watch can find out which have ended while data was missing. It may be read at any
	// time. With nil Watch makes one.
	Table *Replica
	// NoTable makes Watch store no bindings, for a caller that keeps only some of them. Watch then cannot recover missing data, and ends
	// with ErrDataMissing instead. It does not go with Full.
	NoTable bool
}

// everything reports whether the subscription at a server has no filter.
func (q *ActiveQuery) everything() bool { return q.Type == 0 }

// check reports whether q is a subscription that a server can be asked for; the error wraps ErrQuery.
func (q *ActiveQuery) check(clientID []byte) error {
	switch {
	case q.EndTime != nil:
		return fmt.Errorf("%w: a subscription cannot have an end time (RFC 7653 6.3.3)", ErrQuery)
	case q.everything() && q.LinkAddress.IsValid() && !q.LinkAddress.IsUnspecified():
		return fmt.Errorf("%w: a link-address needs a query type", ErrQuery)
	case !q.everything() && len(q.Recover) > 0:
		return fmt.Errorf("%w: Recover must be empty for a subscription with a query type, which recovers with its own query", ErrQuery)
	case q.Full && q.NoTable:
		return fmt.Errorf("%w: Full needs a table", ErrQuery)
	case q.Full && q.everything() && len(q.Recover) == 0:
		return fmt.Errorf("%w: no single bulk query returns everything (RFC 5460 5.3); name several that do so together", ErrQuery)
	}
	for _, r := range q.Recover {
		if r.StartTime != nil || r.EndTime != nil {
			return fmt.Errorf("%w: a query of Recover cannot have a start or end time", ErrQuery)
		}
		if _, err := r.message(dhcpv6.TransactionID{}, clientID); err != nil {
			return err
		}
	}
	_, err := q.message(dhcpv6.TransactionID{}, clientID, q.StartTime)
	return err
}

// message returns q as an ACTIVELEASEQUERY that begins at start, or now if that is nil. Without a type it has no OPTION_LQ_QUERY (RFC 7653
// 6.2.1: MUST NOT), and OPTION_ORO is in the message itself.
func (q *ActiveQuery) message(id dhcpv6.TransactionID, clientID []byte, start *uint32) (dhcpv6.Message, error) {
	query := q.Query
	query.BaseTime, query.StartTime = true, start
	if !q.everything() {
		m, err := query.message(id, clientID)
		m.Type = dhcpv6.MessageActiveLeasequery
		return m, err
	}
	options, err := clientIDOption(clientID)
	if err != nil {
		return dhcpv6.Message{}, err
	}
	out, err := query.appendORO(options)
	if err != nil {
		return dhcpv6.Message{}, err
	}
	if out, err = query.appendTimes(out); err != nil {
		return dhcpv6.Message{}, fmt.Errorf("%w: %w", ErrQuery, err)
	}
	return dhcpv6.Message{Type: dhcpv6.MessageActiveLeasequery, TransactionID: id, Options: out}, nil
}

// recovery returns the bulk queries that ask a server for everything that the subscription is about.
func (q *ActiveQuery) recovery() []Query {
	queries := q.Recover
	if !q.everything() {
		queries = []Query{q.Query}
	}
	out := make([]Query, len(queries))
	for i, r := range queries {
		r.BaseTime, r.StartTime = true, nil
		r.RelayData = r.RelayData || q.RelayData
		if len(r.Options) == 0 {
			r.Options = q.Options
		}
		out[i] = r
	}
	return out
}
