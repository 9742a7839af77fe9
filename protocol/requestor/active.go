package requestor

import (
	"errors"
	"fmt"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// DefaultMaxBindings is the default limit of bindings in a Replica.
const DefaultMaxBindings = 16 << 20

// ErrDataMissing is returned by Watch if ActiveQuery.NoTable is set and the server cannot send all requested changes (RFC 7653 8.4.1).
var ErrDataMissing = errors.New("the server no longer has all changes")

// ActiveQuery describes the subscription that Watch requests (RFC 7653 6.2.1).
type ActiveQuery struct {
	// Query selects the changes. It can have any type of bulk query, or no type to select every change. StartTime is the point to resume from,
	// and must be a base time from a server of the same cluster; nil means now. EndTime must not be set (RFC 7653 6.3.3). BaseTime need not be
	// set, because base times are always requested.
	Query
	// Full makes Watch also report all existing bindings before EventCatchUpComplete, as it does after missing data. If StartTime is set, the
	// changes since that time come first, including the ends of bindings that are not in Table.
	Full bool
	// Recover lists the bulk queries that Watch sends after missing data, if the subscription has no query type. RFC 5460 has no query for all
	// bindings, so the caller must list queries that together cover them, for example one for each link. If Recover is empty, Watch only looks
	// up the bindings that it already knows, and sets Partial in EventCatchUpComplete. A subscription with a query type recovers with its own
	// query, and Recover must then be empty.
	Recover []Query
	// Strict makes a recovery fail, and be retried later, if a server answers one of its bulk queries with NotConfigured. Without Strict, that
	// status counts as an empty answer, so the known bindings for that query have ended.
	Strict bool
	// Found is an optional callback for each readable client in the bulk answers of a recovery. It is called even if there is no event for the
	// client, because the subscription has already reported the same or newer data. by is the position of the query in Recover, counted from 1,
	// or 0 if Recover is empty. Like the handler, Found is never called concurrently. It is called before the client's event. If it returns an
	// error, Watch ends and returns that error.
	Found func(by int, c *Client) error
	// Table stores the subscription's bindings, so that Watch can find out which of them ended while data was missing. The caller may read it
	// at any time. If Table is nil, Watch creates one.
	Table *Replica
	// NoTable makes Watch store no bindings, for a caller that keeps only some of them. Watch then cannot recover missing data, and returns
	// ErrDataMissing instead. NoTable cannot be combined with Full.
	NoTable bool
}

// everything reports whether the subscription at a server has no filter.
func (q *ActiveQuery) everything() bool { return q.Type == 0 }

// check validates the subscription. The error wraps ErrQuery.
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

// recovery returns the bulk queries that fetch all bindings that the subscription covers.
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
