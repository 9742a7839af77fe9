// Package udp is the UDP server for leasequery (RFC 5007). It answers queries that arrive directly, through relays (RFC 8415 19, RFC 4994,
// RFC 8357) or at a multicast group. It opens the sockets, unwraps and wraps relay messages, limits the rate of each source address, and
// fragments large answers. Package leasequery builds the answers. A server created with NewIPv4 answers DHCPv4 (RFC 4388) in the same way.
// The differences between DHCPv6 and DHCPv4 are hidden behind the Go interface "family".
//
// Each socket has two goroutines. The first goroutine reads datagrams in batches, discards those that must not be answered, and puts the
// rest into a bounded queue. The second goroutine takes all queued queries, gets one view of the state for them, and sends the answers in
// batches. Getting a view costs a round trip to the leader, so all queries that arrive during one round trip share the next view. In steady
// state a query allocates no memory. While there is no leader, queries wait in the queue for at most Config.Hold, and retransmissions of a
// waiting query are discarded. After that time a query is dropped, so the requestor asks another server.
//
// No sender can take the others' time. It may hold only as much of a queue as stays free. The second goroutine works in short turns, and
// charges costly queries to their senders; what a turn leaves goes into the next, where those who have taken least come first. A query is
// answered whole or not at all.
//
// The server does not answer source addresses that are not in the policy, or datagrams that are not queries. It keeps no state about source
// addresses, except in fixed-size tables for rate limits, and the accounts of costly queries, which fade within seconds.
package udp
