package querylog

import (
	"bytes"
	"crypto/rand"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Kind says how a requestor asked.
type Kind uint8

// The kinds of queries.
const (
	Bulk         Kind = iota + 1 // RFC 5460, RFC 6926
	Subscription                 // RFC 7653
	UDP                          // RFC 5007, RFC 4388
	Connection                   // a TCP connection that ended before a query was read
)

// End says how a query ended.
type End uint8

// The ends of queries.
const (
	Complete   End = iota + 1 // the kernel has the whole answer
	Refused                   // with an error status, or because the requestor is not in the policy
	Limited                   // refused at a limit
	CutOff                    // an answer ended early, or a subscription ended
	Handshake                 // TLS was not set up
	Running                   // a subscription that has not ended
	Unanswered                // over UDP: silence, because the cluster may have missed a lease
)

// maxValue is how many octets of a query's value are kept: the longest DUID (RFC 8415 11.1).
const maxValue = 130

// Query is what a requestor asked for.
type Query struct {
	Kind  Kind
	Type  dhcpv6.QueryType // 0: none, or none that is known
	Link  netip.Addr       // of a query by link-address
	Value []byte           // the address, DUID or remote-id
	Trial bool             // whether it was sent with a TrialDUID, or with TrialVendorClass
	IPv4  bool             // whether it is a query of DHCPv4
}

// Read returns what a LEASEQUERY or ACTIVELEASEQUERY asks for, as far as it can be read. Value points into the message.
func Read(m dhcpv6.Message) Query {
	q := Query{Kind: Bulk, Trial: IsTrial(m)}
	if m.Type == dhcpv6.MessageActiveLeasequery {
		q.Kind = Subscription
	}
	option, _ := m.Options.First(dhcpv6.OptionLQQuery)
	lq, err := dhcpv6.ParseLQQuery(option)
	if err != nil {
		return q
	}
	switch lq.Type {
	case dhcpv6.QueryByAddress:
		q.Value, _ = lq.Options.First(dhcpv6.OptionIAAddr)
		q.Value = q.Value[:min(len(q.Value), 16)] // lifetimes follow
	case dhcpv6.QueryByClientID:
		q.Value, _ = lq.Options.First(dhcpv6.OptionClientID)
	case dhcpv6.QueryByRelayID:
		q.Value, _ = lq.Options.First(dhcpv6.OptionRelayID)
	case dhcpv6.QueryByRemoteID:
		q.Value, _ = lq.Options.First(dhcpv6.OptionRemoteID)
	case dhcpv6.QueryByLinkAddress:
		q.Link = lq.LinkAddress
	default:
		return q
	}
	q.Type, q.Value = lq.Type, q.Value[:min(len(q.Value), maxValue)]
	return q
}

// trialPrefix begins a DUID-UUID (RFC 6355) whose UUID has version 8, which is for a vendor's own layout (RFC 9562 5.8).
const trialPrefix = "\x00\x04lhtry\x00\x80\x00\x80"

// TrialDUID returns a new DUID for a person who tries a query. Such a query is answered like any other, but is remembered apart: a typing
// error must not look like a relay in trouble.
func TrialDUID() []byte {
	duid := make([]byte, 18)
	rand.Read(duid[copy(duid, trialPrefix):])
	return duid
}

// IsTrial reports whether a message was sent with a TrialDUID.
func IsTrial(m dhcpv6.Message) bool {
	duid, _ := m.Options.First(dhcpv6.OptionClientID)
	return bytes.HasPrefix(duid, []byte(trialPrefix))
}

// TrialVendorClass is option 60 of a DHCPv4 query that a person tries; see TrialDUID.
const TrialVendorClass = "leasehold trial"

// Outcome is a query and how it ended. Where repeats are folded, all but First and Count is of the newest.
type Outcome struct {
	Query
	End       End
	Status    dhcpv6.Status // Success also where none was sent
	Reason    string        // why it is not complete, for people
	RelayData bool          // whether the answer had relay data, where leases have some
	Leases    uint64
	Count     uint64    // 0 counts as 1
	First     time.Time // when the first one ended; the log sets it
	Last      time.Time // when it ended; when it began, if it is Running
	Took      time.Duration

	Delay       time.Duration // of a Running subscription: for how long changes have been waiting to be sent
	DataMissing time.Time     // of a Running subscription: when it last got this status (RFC 7653 8.4.1)
}

// lists reports whether the query is one by which a relay gets all of its leases. Others are about one customer.
func (q *Query) lists() bool {
	return q.Type == dhcpv6.QueryByRelayID || q.Type == dhcpv6.QueryByLinkAddress
}

// alike reports whether two queries are of one kind and ended in the same way, whatever they asked for.
func (o *Outcome) alike(other *Outcome) bool {
	return o.Kind == other.Kind && o.IPv4 == other.IPv4 && o.Type == other.Type && o.End == other.End && o.Status == other.Status &&
		(!o.lists() || (o.Leases == 0) == (other.Leases == 0))
}

// repeats reports whether two outcomes are folded into one. Queries about single customers are, or they would displace all others.
func (o *Outcome) repeats(other *Outcome) bool {
	return o.alike(other) && (!o.lists() || o.Link == other.Link && bytes.Equal(o.Value, other.Value))
}
