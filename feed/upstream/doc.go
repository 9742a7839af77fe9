// Package upstream copies the leases of any server that speaks leasequery: another Leasehold cluster, Kea 3.3 with its lease_query hook, Cisco
// CPNR, a Junos server. The source repeats the configured bulk queries (RFC 5460), one at a time. With active leasequery (RFC 7653) it
// subscribes to changes. It then sends the bulk queries only when a subscription begins, when the server reports that data is missing, and on a
// schedule. A new subscription begins where the previous one ended, so that the server also reports the leases that ended in between.
//
// An answer is converted to leases as follows:
//
//   - Leasequery does not report the IAID, so it is set to 0. The IAID is not needed, because two identity associations of a client cannot have
//     the same address.
//   - The server reports remaining lifetimes, and the age of the last transaction. Their sum is the lifetime that was granted.
//   - The server reports one transaction time for all bindings that a client has on a link. While the expiry of a binding does not change,
//     the binding keeps the transaction time that was first reported with it.
//   - If the server sends base times, its clock is known to within a second. Otherwise ages count from the arrival of the message.
//   - Relay data is the chain of relays that the server reports, outermost first. An answer has only one chain for a client, although the
//     client's bindings may have come through different relays.
//   - The link is the one that the query asked about. For other queries, it is the configured link that contains the client's address.
//
// A resync ends missing bindings only if each of its queries was answered completely. If a binding of the previous resync is missing, all
// queries except the last are sent once more. The reason is that the client may have moved to another relay after the query for that relay was
// answered. No binding ends if a server becomes unreachable, if an answer ends with an error, or if a query is refused. Condition reports these
// failures.
//
// With several subscriptions, a client may move from one subscription to another. The old subscription may report the end of the binding long
// before the new subscription reports the client. So the source delays such an end until every query has reported all changes up to the time of
// the end: see waitingEnd. A resync follows the same rule, with the time of the last query's first answer.
//
// Leasequery does not show whether the server was restarted, or has lost data. So these resyncs have no feed.Statement.Memory. A missing
// binding ends only if another binding proves that the server has not lost it. The server must still report that other binding unchanged. The
// other binding must be at least as new as the missing one, and must date from before any possible loss of data. For this rule the cluster
// compares the transaction times, and the method table.released checks that both bindings were first reported on the same connection. If the
// missing bindings are newer than all unchanged bindings, the server may have lost data, so the missing bindings stay until they expire. The
// end of a missing binding gets a time before the binding's last transaction, so that the end never overrides the report of another source: the
// client may have moved to that source's server.
//
// Do not feed a cluster from itself, or two clusters from each other with the same queries: a lease would come back from the other side, and
// remain after it has ended. The source detects the first mistake: it refuses a server that answers with the cluster's own DUID (Config.Own).
// The second mistake cannot be seen in the messages. So feed in one direction only, or with queries that do not overlap.
package upstream
