// Package leasequery4 decides how a DHCPv4 leasequery is answered, and builds the messages: with a Batch for UDP (RFC 4388, RFC 6148), and
// with an Answer for TCP (RFC 6926). It has no sockets. It uses the state, the check that the node is up to date, and the policy of package
// leasequery.
//
// A requestor uses the answer for access control: after a wrong negative answer it drops a customer's packets for minutes. So an active
// lease is always reported, and a negative answer is sent only if the cluster cannot have missed a lease. Otherwise a UDP query gets no
// answer, and a TCP query gets QueryTerminated.
package leasequery4
