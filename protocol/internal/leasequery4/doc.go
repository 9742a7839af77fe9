// Package leasequery4 decides how a DHCPv4 leasequery is answered, and builds the messages. A Batch builds them for UDP (RFC 4388,
// RFC 6148), and an Answer for TCP (RFC 6926). The package does no network I/O. It takes three things from package leasequery: the state,
// the policy, and the check that the node is up to date.
//
// A requestor uses the answer for access control. If the server wrongly answers that there is no lease, the requestor drops a customer's
// packets for minutes. So an active lease is always reported, but "no lease" is answered only if it is certain that the cluster has not
// missed a lease. If that is not certain, a UDP query gets no answer, and a TCP query gets QueryTerminated.
package leasequery4
