package udp

import "context"

// family is what differs between DHCPv6 and DHCPv4. Each socket has its own. The reader calls describe and check, and the answerer the rest.
type family interface {
	// describe reports whether a datagram holds a leasequery, and whether a person tries it. Clients and relays that look for a DHCP server
	// are no strangers.
	describe(octets []byte) (trial, asks bool)
	// check returns why a datagram of a known requestor gets no answer. Otherwise it sets q.id, and returns "".
	check(q *query, r *rules) (reason string)
	// open gets the view for the answers to the queries, and close releases it. Without one, answer counts the queries that need it as dropped.
	open(ctx context.Context, queries []query) error
	close()
	// alone reports whether the open view is that of a node that is cut off.
	alone() bool
	// expect announces the next queries, so that their leases can be fetched from memory together.
	expect(queries []query)
	// answer gives the answer to the answerer's writers, or counts why there is none.
	answer(q *query)
}
