// Package udp is the UDP server of leasequery (RFC 5007), for queries that come directly, through relays (RFC 8415 19, RFC 4994, RFC 8357)
// or to a multicast group. It has the sockets, the relay messages around a query and its answer, a rate limit for each source address, and
// the fragments of large answers. Package leasequery makes the content of the answers. A server made with NewIPv4 answers
// DHCPv4 (RFC 4388) in the same way; the interface family has all that differs.
//
// Each socket has two goroutines. One reads datagrams, many at a time, discards those that get no answer, and puts the rest into a queue of
// limited size. The other takes everything that is in the queue, gets one view of the state for all of it, and sends the answers, many at a
// time. A view costs a round trip to the leader, so all queries that arrive while the previous view is made share the next one. In steady
// state a query allocates nothing. While there is no leader, queries wait in the queue, each only once, for at most Config.Hold. Then they
// get no answer, which makes a requestor ask another server.
//
// A source that is not in the policy gets no answer, and neither does a datagram that is not a query. The server remembers nothing about
// sources, except in a table of fixed size that limits their rates.
package udp
