// Package udp is the UDP server for leasequery (RFC 5007). It answers queries that arrive directly, through relays (RFC 8415 19, RFC 4994,
// RFC 8357) or at a multicast group. It opens the sockets, unwraps and wraps relay messages, limits the rate of each source address, and
// fragments large answers. Package leasequery builds the answers. A server created with NewIPv4 answers DHCPv4 (RFC 4388) in the same way.
// The differences between DHCPv6 and DHCPv4 are behind the interface named family.
//
// Each socket has two goroutines. The first reads datagrams in batches, discards those that get no answer, and puts the rest into a bounded
// queue. The second takes all queued queries, gets one view of the state for them, and sends the answers in batches. A view costs a round
// trip to the leader, so all queries that arrive during one round trip share the next view. In steady state a query allocates no memory.
// While there is no leader, queries wait in the queue for at most Config.Hold, and retransmissions of a waiting query are discarded. After
// that time they get no answer, which makes the requestor ask another server.
//
// A source that is not in the policy gets no answer, and neither does a datagram that is not a query. The server keeps no state about
// sources, except in a fixed-size table for rate limits.
package udp
