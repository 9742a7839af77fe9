// Package leasequery decides how a leasequery is answered: which clients the query selects, which bindings, options and relay data are
// reported for each client, which status is returned, and what the policy allows each requestor to ask and to see. It builds the messages
// of answers and subscriptions, and the reply to STARTTLS. It does no network I/O. An Engine creates an Answer for a query over TCP, a
// Batch for queries over UDP, and a Subscription for an active leasequery.
//
// The package follows RFC 5007 (leasequery), RFC 5460 (bulk leasequery) and RFC 7653 (active leasequery, times). DESIGN.md in this folder
// explains the choices that the RFCs leave open. An answer is consistent, because it is built from one view (an immutable snapshot of the
// state). Building a message takes no lock and allocates no memory. A subscription always reads the newest state.
package leasequery
