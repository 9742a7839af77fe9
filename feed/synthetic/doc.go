// Package synthetic generates leases for any number of clients behind any number of relays. The output is deterministic. It is for
// demonstrations, measurements and tests that need more leases than a recorded lease file has, and need to know the leases in advance.
//
// Each client has one address (IA_NA) and one delegated /56 (IA_PD), and came through one relay that added Interface-Id, Remote-Id and
// Relay-Id. DUIDs are of the four types of RFC 8415 section 11, 10 to 18 octets long. Addresses are from 2001:db8::/32 (RFC 3849),
// delegated prefixes from 3fff::/20 (RFC 9637).
//
// With Config.IPv4, each client has one address of 10.0.0.0/8 instead, a client-id, and option 82 with circuit-id, remote-id and relay-id.
package synthetic
