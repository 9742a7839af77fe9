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
	// Query selects the changes to report. Its Type can be any bulk query type, or 0 to select every change. StartTime is the time to resume
	// from; nil means now. StartTime must be a base time (OPTION_LQ_BASE_TIME) that a server of the same cluster has sent. EndTime must not be
	// set (RFC 7653 6.3.3). BaseTime need not be set, because Watch always requests base times.
	Query
	// Full makes Watch report all existing bindings before EventCatchUpComplete, not only the changes. Watch fetches them with bulk queries, as
	// it does after EventDataMissing. If StartTime is set, Watch first reports the changes since that time. These changes include ended
	// bindings, even if Table does not contain them.
	Full bool
	// Recover lists the bulk queries that Watch sends to fetch the bindings again after EventDataMissing. It is only for a subscription without
	// a query type. RFC 5460 has no query for all bindings, so the listed queries together must cover all bindings: for example, list one query
	// for each link. If Recover is empty, Watch looks up only the bindings that it already knows, and sets Event.Partial in
	// EventCatchUpComplete. If the subscription has a query type, Watch sends the subscription's query as the bulk query, and Recover must be
	// empty.
	Recover []Query
	// Strict selects how Watch treats the status NotConfigured during a recovery (the bulk queries after EventDataMissing). If Strict is true,
	// the recovery fails and is retried later. If Strict is false, the status counts as an empty answer, so Watch treats the known bindings for
	// that query as ended.
	Strict bool
	// Found is an optional callback for a recovery (the bulk queries after EventDataMissing). Watch calls it for each client in the bulk
	// answers, except for clients that cannot be parsed. If the client causes an event, Found is called before the event. Found is also called
	// if there is no event because the subscription has already reported the same or newer data.
	//
	// The argument "by" is the position in Recover of the query that found the client, counted from 1, or 0 if Recover is empty. Like the
	// handler of Watch, Found is never called concurrently. If Found returns an error, Watch ends and returns that error.
	Found func(by int, c *Client) error
	// Table stores the subscription's bindings. After EventDataMissing, Watch uses the table to find out which bindings have ended in the
	// meantime. The caller may read the table at any time. If Table is nil, Watch creates one.
	Table *Replica
	// NoTable makes Watch store no bindings. Use it if the caller needs to keep only some of the bindings. If the server then reports missing
	// data, Watch cannot recover the data and returns ErrDataMissing. NoTable cannot be combined with Full.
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
