// Package querylog remembers what each requestor has asked one node, and how each query ended. It is in memory, and bounded: at most
// MaxRequestors source addresses with MaxOutcomes outcomes each, repeats folded. Addresses that the policy does not allow, and those from
// which people try queries, are kept apart, so that they never displace a relay.
//
// Packages bulk and udp write to it once for each query, or for each run of equal datagrams, and never for a lease. Once an address has
// its place, writing allocates nothing.
package querylog
