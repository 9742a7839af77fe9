// Package dhcpv4 reads and writes the DHCPv4 messages of leasequery (RFC 4388, RFC 6148, RFC 6926): the header of RFC 2131, options that
// may be split (RFC 3396) or lie in the fields sname and file (RFC 2132 9.3), the sub-options of option 82, and the frames of TCP.
//
// Parse checks the framing of all options, so nothing that reads them later can fail. What is read points into the message. Functions that
// write append to a buffer of the caller. Nothing allocates.
package dhcpv4
