package querylog

import (
	"bytes"
	"crypto/rand"
	"net/netip"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Kind is the kind of a request: bulk query, subscription or UDP query.
type Kind uint8

// The kinds of queries.
const (
	Bulk         Kind = iota + 1 // a query over TCP (RFC 5460, RFC 6926)
	Subscription                 // an active leasequery (RFC 7653)
	UDP                          // a query over UDP (RFC 5007, RFC 4388)
	Connection                   // a TCP connection that ended before a query was read
)

// End is the way in which a query ended, such as Complete or Refused.
type End uint8

// The ways in which a query can end.
const (
	Complete   End = iota + 1 // the whole answer was written to the socket
	Refused                   // refused with an error status, or because the requestor is not in the policy
	Limited                   // refused because a limit was reached
	CutOff                    // an answer ended early, or a subscription ended
	Handshake                 // the TLS handshake did not succeed
	Running                   // a subscription that has not ended
	Unanswered                // a UDP query got no answer, because the cluster may have missed a lease
)

// maxValue is how many octets of a query's value are kept: the longest DUID (RFC 8415 11.1).
const maxValue = 130

// Query describes a requestor's query: its kind, its type and the value that it looks up.
type Query struct {
	Kind  Kind
	Type  dhcpv6.QueryType // 0 if the query has no type, or an unknown type
	Link  netip.Addr       // the link-address, in a query by link-address
	Value []byte           // the address, DUID or remote-id that the query looks up
	Trial bool             // whether this is a test query, sent with a TrialDUID or with TrialVendorClass
	IPv4  bool             // whether this is a DHCPv4 query

	Narrowed bool // whether the query asks only for a span of time, or by relay-id only for one link
}

// Read extracts the Query from a LEASEQUERY or ACTIVELEASEQUERY. Fields that cannot be parsed stay zero. Value points into the message.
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
	for _, code := range [...]dhcpv6.OptionCode{dhcpv6.OptionLQStartTime, dhcpv6.OptionLQEndTime} {
		_, inQuery := lq.Options.First(code)
		_, inMessage := m.Options.First(code)
		q.Narrowed = q.Narrowed || q.Kind == Bulk && (inQuery || inMessage)
	}
	q.Narrowed = q.Narrowed || lq.Type == dhcpv6.QueryByRelayID && !lq.LinkAddress.IsUnspecified()
	q.Type, q.Value = lq.Type, q.Value[:min(len(q.Value), maxValue)]
	return q
}

// trialPrefix begins a DUID-UUID (RFC 6355) whose UUID has version 8, which is for a vendor's own layout (RFC 9562 5.8).
const trialPrefix = "\x00\x04lhtry\x00\x80\x00\x80"

// TrialDUID returns a new random DUID that identifies a query as a test query sent by a person. The server answers such a query like any
// other, but records it separately. So a person's typing error does not look like a problem of a relay.
func TrialDUID() []byte {
	duid := make([]byte, 18)
	rand.Read(duid[copy(duid, trialPrefix):])
	return duid
}

// IsTrial reports whether a message is a test query, which means that its client-id came from TrialDUID.
func IsTrial(m dhcpv6.Message) bool {
	duid, _ := m.Options.First(dhcpv6.OptionClientID)
	return bytes.HasPrefix(duid, []byte(trialPrefix))
}

// TrialVendorClass is the value of option 60 that marks a DHCPv4 query as a test query; see TrialDUID.
const TrialVendorClass = "leasehold trial"

// Outcome describes a query and how it ended. If repeated queries were merged into one Outcome, all fields except First and Count describe
// the newest query.
type Outcome struct {
	Query
	End       End
	Status    dhcpv6.Status // the status code sent; Success if the answer had none
	Reason    string        // human-readable reason why the query did not complete
	RelayData bool          // whether the answer included the relay data of its leases, where available
	Leases    uint64
	Count     uint64    // the number of merged queries; 0 counts as 1
	First     time.Time // when the first of the merged queries ended; set by the Log
	Last      time.Time // when the newest query ended, or when a Running subscription began
	Took      time.Duration
	Resolved  bool // whether the requestor is known to have got its answer later: see Log.Resolve

	Delay       time.Duration // how long the changes of a Running subscription have been waiting to be sent
	DataMissing time.Time     // when a Running subscription last sent the status DataMissing (RFC 7653 8.4.1)
}

// IsPartial reports whether the node has marked its answer as partial. The status does not show that, because it may be Success.
func (o *Outcome) IsPartial() bool { return strings.HasPrefix(o.Reason, wording.PartialAnswer) }

// lists reports whether this query asks for all leases of a relay. Other queries are about one customer, or about the changes of a link.
func (q *Query) lists() bool {
	return q.Type == dhcpv6.QueryByRelayID || (q.Type == dhcpv6.QueryByLinkAddress && !q.Narrowed)
}

// alike reports whether two queries are of one kind and ended in the same way, whatever they asked for.
func (o *Outcome) alike(other *Outcome) bool {
	return o.Kind == other.Kind && o.IPv4 == other.IPv4 && o.Type == other.Type && o.End == other.End && o.Status == other.Status &&
		o.IsPartial() == other.IsPartial() && o.lists() == other.lists() && (!o.lists() || (o.Leases == 0) == (other.Leases == 0))
}

// repeats reports whether two outcomes are merged into one. Queries about different single customers are merged too, or they would evict
// all other outcomes.
func (o *Outcome) repeats(other *Outcome) bool {
	return o.alike(other) && (!o.lists() || o.Link == other.Link && bytes.Equal(o.Value, other.Value))
}
