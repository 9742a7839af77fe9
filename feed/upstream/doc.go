// Package upstream copies the leases of any server that speaks leasequery: another Leasehold cluster, Kea 3.3 with its lease_query hook,
// Cisco CPNR, a Junos server. It sends the configured bulk queries (RFC 5460), one at a time, again and again. With active leasequery (RFC
// 7653) it subscribes to changes. Then it sends the queries only when a subscription begins, when the server reports that data is missing,
// and from time to time. New subscriptions then begin where the previous ones ended, so that the server also reports the leases that ended
// in between.
//
// This is how an answer becomes leases:
//
//   - Leasequery does not report the IAID, so it is set to 0. That is enough, because two identity associations of a client cannot have the
//     same address.
//   - Lifetimes are what remains, and times are ages. Added up, they are what was granted, and when.
//   - The server reports one transaction time for all bindings that a client has on a link. As long as the end of a binding does not move,
//     it keeps the transaction time that was reported with it first.
//   - If the server sends base times, its clock is known to within a second. Otherwise ages count from when the message came.
//   - Relay data is the chain that the server reports, outermost relay first. A client has only one in an answer, although its bindings may
//     have come through several.
//   - The link is the one that the query asked about, or the configured one that has the client's address.
//
// A resync ends missing bindings only if each of its queries was answered completely. If a binding of the statement before is
// missing, all queries but the last are sent once more: the client may have moved to the relay of an earlier query after that was answered.
// If a server goes away, an answer ends with an error or a query is refused, Condition reports that, and nothing ends.
//
// Where several queries have subscriptions, and a client moves from one query to another, the first may report its end long before the second
// reports the client. So an end that a subscription reports waits until every query has reported everything up to that time: see waitingEnd. A
// resync follows the same rule; there, the time is that of the last query's first answer.
//
// Leasequery does not say whether the server was restarted, or has lost data. So these statements have no feed.Statement.Memory. A missing
// binding ends if the server still reports another one, unchanged, that is as new and was granted before any possible loss of data: the
// cluster compares the times for this, table.released the connections. If the missing bindings are newer than all repeated ones, the server
// may have lost them, and they stay until they run out. The end of a missing binding is dated before its last transaction, so that it never counts more than the report of another source:
// the client may have moved to that source's server.
//
// Do not feed a cluster from itself, or two clusters from each other with the same queries: a lease would come back from the other side,
// and stay after its end. The first mistake is noticed: a server that answers with the cluster's own DUID (Config.Own) is refused. The
// second one cannot be seen in the messages. So feed in one direction only, or with queries that have nothing in common.
package upstream
