package leasequery

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"log/slog"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Config holds the general settings for answers. A requestor's entry in the policy can override the relay data settings and hide more
// options.
type Config struct {
	RelayData RelayDataMode       // when answers include relay data; the default is RelayDataOnRequest
	Sensitive []dhcpv6.OptionCode // options that are hidden from all requestors, both in client data and in relay data
	Metrics   *Metrics            // nil disables metrics
	Logger    *slog.Logger        // nil disables logging

	RelayDataPlace  RelayDataPlace      // where relay data is placed in a UDP answer; the default is RelayDataInClientData
	ActiveSensitive []dhcpv6.OptionCode // options that are hidden from subscriptions, in addition to Sensitive (RFC 7653 9.3)
	MaxStaleness    time.Duration       // subscriptions end if the node's last proof of being up to date is older than this; 0 means 10 s
	ServerIDIPv4    netip.Addr          // option 54 of DHCPv4 answers; the zero Addr means the address at which the query arrived
}

// Engine answers leasequeries from the replicated state. It is safe for concurrent use.
type Engine struct {
	config Config
	state  State
	past   past            // old changes, shared by the subscriptions that catch up
	relays relaysOfChanges // the relay-ids of changes, shared by subscriptions by relay-id

	shared     sharedMessages
	dispatcher dispatcher
	errPartial error // returned if a UDP query finds nothing in a partial view; allocated once, because this can happen often
}

// New returns an Engine that answers leasequeries with data from the given State.
func New(config Config, state State) *Engine {
	if config.Metrics == nil {
		config.Metrics = NewMetrics(nil)
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	return &Engine{config: config, state: state, relays: relaysOfChanges{seed: maphash.MakeSeed()}, errPartial: &DiscardError{Reason: DiscardNotFresh}}
}

// State returns the state that the engine answers from.
func (e *Engine) State() State { return e.state }

// ServerIDIPv4 returns option 54 for the answer to a DHCPv4 query that arrived at the address local.
func (e *Engine) ServerIDIPv4(local netip.Addr) netip.Addr {
	return cmp.Or(e.config.ServerIDIPv4, local)
}

// checkQuery checks that m is a LEASEQUERY that this server must answer (RFC 5007 4.2.1). If not, it returns a DiscardError.
func (e *Engine) checkQuery(m dhcpv6.Message) error {
	if m.Type != dhcpv6.MessageLeasequery {
		return &DiscardError{Reason: DiscardType}
	}
	if err := e.checkIdentities(m); err != nil {
		return err
	}
	if _, ok := m.Options.First(dhcpv6.OptionLQQuery); !ok {
		return &DiscardError{Reason: DiscardNoQuery}
	}
	return nil
}

// checkIdentities returns a DiscardError if a message has no valid client-id, or has the server-id of another server.
func (e *Engine) checkIdentities(m dhcpv6.Message) error {
	switch v, _ := m.Options.First(dhcpv6.OptionClientID); {
	case len(v) == 0:
		return &DiscardError{Reason: DiscardNoClientID}
	case len(v) > maxDUID:
		return &DiscardError{Reason: DiscardLongClientID}
	case e.isForOtherServer(m):
		return &DiscardError{Reason: DiscardForeignServerID, Err: errOtherServer}
	}
	return nil
}

// maxDUID is the maximum length of a DUID, in octets (RFC 8415 11.1).
const maxDUID = 130

// isForOtherServer reports whether a message is meant for another server.
func (e *Engine) isForOtherServer(m dhcpv6.Message) bool {
	v, ok := m.Options.First(dhcpv6.OptionServerID)
	return ok && !bytes.Equal(v, e.state.ServerDUID())
}

// Refuse builds a reply that refuses the message m with the status s, and appends the reply to dst. The reply is a LEASEQUERY-REPLY, or a
// REPLY if m is STARTTLS (RFC 7653 8.2). The error wraps ErrDiscard if m must get no reply.
func (e *Engine) Refuse(dst []byte, m dhcpv6.Message, s dhcpv6.Status, text string) ([]byte, error) {
	kind := dhcpv6.MessageLeasequeryReply
	if m.Type == dhcpv6.MessageStartTLS { // its options are ignored (RFC 7653 6.2.2)
		kind = dhcpv6.MessageReply
	} else if err := e.checkIdentities(m); err != nil {
		return dst, err
	}
	dst = e.appendIdentities(dhcpv6.AppendHeader(dst, kind, m.TransactionID), m)
	if m.Type == dhcpv6.MessageActiveLeasequery || m.Type == dhcpv6.MessageLeasequery && wantsBaseTime(m) {
		if at, ok := e.readBaseTime(); ok {
			dst = appendUint32Option(dst, dhcpv6.OptionLQBaseTime, at.BaseTime())
		}
	}
	e.config.Metrics.countStatus(s)
	return dhcpv6.StatusCode{Status: s, Text: text}.AppendBinary(dst)
}
