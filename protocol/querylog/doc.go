// Package querylog records the queries that each requestor has sent to one node, and how each query ended. The log is in memory and has a
// fixed maximum size: MaxRequestors source addresses with MaxOutcomes outcomes each. Repeated outcomes are merged and counted. Addresses
// that the policy does not allow (strangers) and test queries that a person sends (trials) have separate tables, so that they never evict a
// relay.
//
// Packages bulk and udp write to the log once for each query, or for each series of equal datagrams, and never for each lease. Writing
// allocates no memory once the address has a record.
package querylog
