package leasequery

import "github.com/leasehold/leasehold/protocol/dhcpv6"

// AcceptStartTLS appends the REPLY that accepts a STARTTLS message. The REPLY contains no status code. This means that the requestor may
// begin its TLS handshake (RFC 7653 9.1). The client-id of m is copied into the REPLY; the other options of m are ignored (RFC 7653 6.2.2).
func (e *Engine) AcceptStartTLS(dst []byte, m dhcpv6.Message) []byte {
	return e.appendIdentities(dhcpv6.AppendHeader(dst, dhcpv6.MessageReply, m.TransactionID), m)
}

// appendIdentities appends the client-id of m and this server's server-id. The client-id is left out if it is missing or too long.
func (e *Engine) appendIdentities(dst []byte, m dhcpv6.Message) []byte {
	if client, _ := m.Options.First(dhcpv6.OptionClientID); len(client) > 0 && len(client) <= maxDUID {
		dst = appendOption(dst, dhcpv6.OptionClientID, client)
	}
	return appendOption(dst, dhcpv6.OptionServerID, e.state.ServerDUID())
}
