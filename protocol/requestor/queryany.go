package requestor

import (
	"context"
	"errors"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// QueryAny asks the servers in turn until one of them has answered completely, then calls each with every client of that answer.
//
// When a server cannot be reached, its connection ends early, or it ends with an error status, the next one is asked, from the start. When
// a server sends nothing for Config.Patience, the next one is asked as well: the first complete answer counts, and the others are dropped.
// After the last server there is a pause and another round, without the servers that have refused the query for what it asks. A name stands
// for all of its addresses, in turn. Without a complete answer the error is *AttemptsError, or wraps the context's, or ErrQuery.
//
// With Config.Stream clients are handed over as they come; an answer that breaks off after its first client is then an error at once.
func QueryAny(ctx context.Context, servers []string, config Config, q Query, each func(*Client) error) (err error) {
	config = config.withDefaults()
	if _, err := q.message(dhcpv6.TransactionID{}, config.ClientID); err != nil {
		return err
	}
	r, err := newHedgedQuery(servers, config, q, each)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.close()) }()
	return r.run(ctx)
}

// refusal reports whether the server refused the query for what it asks, so that asking again gets the same answer.
func refusal(err error) bool {
	s, ok := errors.AsType[*StatusError](err)
	return ok && !s.Partial && s.Status != dhcpv6.StatusQueryTerminated && s.Status != dhcpv6.StatusUnspecFail
}
