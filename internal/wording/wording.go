// Package wording has string constants for texts that one package writes and another package must recognize. They are used where no status code
// or error type can carry the information. Writer and reader use the same constant.
package wording

import "strings"

// Texts of the DHCPv6 status NotAllowed, which has no finer codes (RFC 5007 4.1.3). Commands also read them from nodes of other releases, so
// they never change.
const (
	UnknownRequestor = "this requestor is not in the server's configuration"
	ActiveNeedsTLS   = "active leasequery is not allowed without TLS"

	firstActiveNeedsTLS = "active leasequery is not allowed in clear: use TLS" // ActiveNeedsTLS in the first release
)

// IsUnknownRequestor reports whether the text of a status means that the node's policy does not have the requestor.
func IsUnknownRequestor(text string) bool { return strings.Contains(text, UnknownRequestor) }

// IsActiveNeedsTLS reports whether the text of a status means that the node allows subscriptions only with TLS.
func IsActiveNeedsTLS(text string) bool {
	return strings.Contains(text, ActiveNeedsTLS) || strings.Contains(text, firstActiveNeedsTLS)
}

// PartialAnswer begins the status text of a bulk answer that has the node's leases, but may lack others. The status is Success or QueryTerminated.
// Requestors of other releases read this text, so it must never change.
const PartialAnswer = "partial answer"

// Unwatched begins the status text of a DHCPv6 bulk answer that may be missing leases, because no agent watches their source. Asking another node would
// not give more leases. Requestors of other releases read this text, so it must never change.
const Unwatched = PartialAnswer + ": no agent watches"

// ListensIPv4 is in the limits among the facts of a node that answers DHCPv4. Commands read it from other releases too, so it never changes.
const ListensIPv4 = "leasequery.listen_ipv4 is set"

// Beginnings of error messages that continue with "ADDRESS: ". A command that has already printed the address removes them.
const (
	ConnectTo         = "connect to "
	SubscriptionAt    = "subscription at "
	HandshakeWithNode = "TLS handshake with node "
)

// NameAt stands between a server's name and one of its addresses, where a failed attempt names the server.
const NameAt = " at "

// HasDeleted follows the name of a server in the field deleted of a source, whose parts are joined by "; ".
const HasDeleted = " has deleted at least "
