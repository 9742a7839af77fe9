package leasequery

import (
	"errors"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// State is the replicated state that a node answers from.
type State interface {
	partial.State
	proof.Prover
	// ServerDUID returns the DUID that all nodes of the cluster share; the caller must not change it.
	ServerDUID() []byte
	// Latest returns a view of the newest state that this node has applied. It does not check that the node is up to date. The caller must
	// release the view.
	Latest() proof.View
	// Feed returns the stream of changes that this node applies.
	Feed() binding.Feed
	// Fresh returns the time since this node last proved that it was up to date, which means that it had all committed log entries. ok is false
	// if the node has never proved that.
	Fresh() (age time.Duration, ok bool)
	// PolicyChanged returns the time of the last change of the cluster's policy. This time is needed because a requestor's rights may have changed while
	// the requestor was disconnected. The feed of lease changes does not show such a change.
	PolicyChanged() binding.Time
}

// Transport is the protocol by which a query arrived, TCP or UDP. It determines the maximum length of the answer's messages.
type Transport uint8

// The transports of leasequery.
const (
	TCP Transport = iota // bulk leasequery, RFC 5460
	UDP                  // RFC 5007
)

// Maximum lengths of a message, in octets.
const (
	maxMessage  = 65535 // over TCP: the length prefix has 16 bits (RFC 5460 5.1)
	maxDatagram = 65527 // over UDP: 65,535 minus the UDP header (RFC 8200 4.5, RFC 768)
)

// room returns the maximum length of a message over this transport, in octets.
func (t Transport) room() int {
	if t == UDP {
		return maxDatagram
	}
	return maxMessage
}

// Request is a received message together with its sender and the sender's entry in the policy.
type Request struct {
	Message   dhcpv6.Message // must stay valid until Begin returns; the engine keeps no reference to it
	Peer      netip.AddrPort // the sender's address and port
	Requestor *Requestor     // the sender's entry in the policy; with nil, the sender may send every query and see every binding
	Over      Transport
	Envelope  int // over UDP: octets to reserve for the relay messages that will wrap the answer
}

// ErrDiscard means that a received message is discarded and gets no answer at all. Errors that report this wrap ErrDiscard.
var ErrDiscard = errors.New("message discarded")

// errOtherServer explains DiscardForeignServerID to operators, who see it in the log of queries.
var errOtherServer = errors.New("the query has the DUID of another server, such as the DHCP server; see docs/acceptance.md")

// Reasons for discarding a message, used in DiscardError.Reason (RFC 5007 4.2.2, 4.4.1; RFC 8415 16).
const (
	DiscardNoClientID      = "no-client-id"
	DiscardLongClientID    = "client-id-too-long" // the client-id exceeds 130 octets (the DUID limit, RFC 8415 11.1), so a reply cannot echo it
	DiscardForeignServerID = "foreign-server-id"
	DiscardNoQuery         = "no-lq-query"
	DiscardType            = "message-type"
	DiscardNotFresh        = "not-up-to-date" // UDP only: the node may be out of date; without an answer, the requestor asks another server
)

// DiscardError is the error for a message that gets no answer. It holds the reason and wraps ErrDiscard.
type DiscardError struct {
	Reason string // one of the Discard constants; used as a metric label
	Err    error  // the underlying error, or nil
}

// Error returns the reason for discarding the message, and the underlying error if there is one.
func (e *DiscardError) Error() string {
	if e.Err != nil {
		return ErrDiscard.Error() + ": " + e.Reason + ": " + e.Err.Error()
	}
	return ErrDiscard.Error() + ": " + e.Reason
}

// Unwrap returns ErrDiscard, and the underlying error if there is one.
func (e *DiscardError) Unwrap() []error {
	if e.Err != nil {
		return []error{ErrDiscard, e.Err}
	}
	return []error{ErrDiscard}
}
