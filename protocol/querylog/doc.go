// Package querylog records the queries that each requestor has sent to one node, and how each query ended. The log is in memory and has a
// fixed maximum size: MaxRequestors source addresses with MaxOutcomes outcomes each. Repeated outcomes are merged and counted. There are
// separate tables for "strangers" (source addresses that are not in the policy) and for "trials" (test queries sent by a person). So their
// records never evict the record of a relay.
//
// Packages bulk and udp write to the log once for each query, or once for each series of equal datagrams. They do not write for each lease.
// Writing allocates no memory once the address has a record.
package querylog
