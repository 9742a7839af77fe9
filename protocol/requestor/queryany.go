package requestor

import (
	"context"
	"errors"
	"fmt"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// QueryAny asks the servers in turn until one has answered completely. It then calls the callback (the argument "each") for every client in
// that answer.
//
// If a server cannot be reached, closes the connection early, or answers with an error status, QueryAny sends the query to the next server. If a server sends
// nothing for Config.Patience, QueryAny also asks the next server. It uses the first complete answer and drops the other answers. After the last server,
// QueryAny pauses and then asks the servers again. It skips servers that have rejected the query with a status that a retry would not change. All addresses of
// a host name are tried in turn. If no answer is complete, the error is an *AttemptsError, or wraps the context's error or ErrQuery. If an answer ends with
// ErrUnwatched, the callback gets its clients as for a complete answer, and QueryAny then returns that error.
//
// With Config.Stream, the callback is called as soon as each client arrives. If such an answer is interrupted after its first client,
// QueryAny fails at once.
func QueryAny(ctx context.Context, servers []string, config Config, q Query, each func(*Client) error) error {
	config = config.withDefaults()
	if _, err := q.message(dhcpv6.TransactionID{}, config.ClientID); err != nil {
		return err
	}
	client, first := Client{tolerant: config.Tolerant}, true
	return hedge(ctx, servers, config, func(ctx context.Context, a *attempt) error {
		_, err := config.Keep.query(ctx, a.target, config, a.markAlive, q, func(message []byte, c *Client) error {
			return a.found(message, func() error { return each(c) })
		})
		return err
	}, func(message []byte) error {
		m, flaw := open(message)
		if _, err := client.parseAnswer(m, flaw, first); err != nil {
			return fmt.Errorf("read the stored answer: %w", err)
		}
		first = false
		return each(&client)
	})
}

// Exchange is the function that Race calls to send a query to one server. The argument server is an address with a port. The function must
// call heard() whenever the server sends data. It must call found(message) for each message of the answer (4 to 65,535 octets), and must
// return any error that this callback returns. It returns nil when the answer is complete.
type Exchange func(ctx context.Context, server string, heard func(), found func(message []byte) error) error

// Race is like QueryAny, but for another protocol, such as DHCPv4. It uses the function "ask" to query each server. It calls the callback
// (the argument "each") for every message of the first complete answer. A message is valid only until the callback returns.
func Race(ctx context.Context, servers []string, config Config, ask Exchange, each func(message []byte) error) error {
	return hedge(ctx, servers, config.withDefaults(), func(ctx context.Context, a *attempt) error {
		return ask(ctx, a.target.address, a.markAlive, func(message []byte) error {
			return a.found(message, func() error { return each(message) })
		})
	}, each)
}

func hedge(ctx context.Context, servers []string, config Config, ask asker, replayed func([]byte) error) (err error) {
	r, err := newHedgedQuery(servers, config, ask, replayed)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.close()) }()
	return r.run(ctx)
}

// refusal reports whether the server rejected the query itself, so that a retry would get the same answer.
func refusal(err error) bool {
	s, ok := errors.AsType[*StatusError](err)
	return ok && !s.Partial && s.Status != dhcpv6.StatusQueryTerminated && s.Status != dhcpv6.StatusUnspecFail
}
