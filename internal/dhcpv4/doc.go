// Package dhcpv4 reads and writes the DHCPv4 messages of leasequery (RFC 4388, RFC 6148, RFC 6926). It handles the header of RFC
// 2131, options that are split (RFC 3396) or stored in the fields sname and file (RFC 2132 9.3), the sub-options of option 82,
// and TCP framing.
//
// Parse checks the framing of all options, so reading an option later cannot fail. Parsed values point into the message's buffer. The encoding
// functions append to the caller's buffer. No function allocates memory.
package dhcpv4
