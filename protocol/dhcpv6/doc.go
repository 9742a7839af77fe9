// Package dhcpv6 encodes and decodes the DHCPv6 messages and options that leasequery uses: client, relay and leasequery messages, their
// options, status codes and DUIDs, and the framing of messages over TCP. It does no network I/O and does not read the clock.
//
// It follows RFC 8415 (messages, options, relaying; obsoleted by RFC 9915), RFC 5007 (leasequery), RFC 5460 (bulk leasequery and its
// framing over TCP), RFC 7653 (active leasequery), RFC 4704 (host names) and the relay options of RFC 4649, 4580, 4994, 6607, 6939 and
// 8357.
//
// Encoding appends to the caller's buffer and allocates nothing else. Decoding copies nothing: decoded values point into the input buffer.
// DUIDs are opaque octets (RFC 8415 11), unknown options are kept byte for byte, and the order of options and any duplicates are preserved.
// Errors name the option and its offset.
//
// Each option has a Go type. Its Parse function reads the option's value. Its AppendBinary method appends the option with its header, and
// its Length method returns the length including the header. ParseMessage only checks that the options fit into the message; each option's
// Parse function checks its contents. So a message with one malformed option can still be answered.
//
// Over TCP, each message is preceded by its length; the two together are a frame. Reader and NextFrame split a stream into frames.
// OpenFrame and CloseFrame write a frame in place. OpenOption and CloseOption do the same for options, which can be nested.
package dhcpv6
