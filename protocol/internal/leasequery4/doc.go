// Package leasequery4 decides how a DHCPv4 leasequery is answered, and makes the messages: a Batch for UDP (RFC 4388, RFC 6148), an Answer
// for TCP (RFC 6926). It has no sockets. The state, its freshness and the policy are those of package leasequery.
//
// A requestor uses an answer as a permission: after a wrong "no" it drops a customer's packets for minutes. So a lease in force is always
// reported, and a "no" only if the cluster would know of a lease. Otherwise there is silence over UDP, and QueryTerminated over TCP.
package leasequery4
