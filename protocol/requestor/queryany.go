package requestor

import (
	"context"
	"errors"
	"fmt"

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

// Exchange asks one server, at an address and port, and returns nil when its answer is complete. It calls heard whenever the server sends
// something, and found with each message for the caller, of 4 to 65,535 octets. It returns the error of found.
type Exchange func(ctx context.Context, server string, heard func(), found func(message []byte) error) error

// Race is QueryAny for another protocol, such as DHCPv4: ask talks to the servers, and each gets the messages of the answer that counts. A
// message is valid during the call.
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

// refusal reports whether the server refused the query for what it asks, so that asking again gets the same answer.
func refusal(err error) bool {
	s, ok := errors.AsType[*StatusError](err)
	return ok && !s.Partial && s.Status != dhcpv6.StatusQueryTerminated && s.Status != dhcpv6.StatusUnspecFail
}
