package leasequery4

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// Request is a query that needs an answer, and its requestor.
type Request struct {
	Message   *dhcpv4.Message       // nothing of it is kept
	Server    netip.Addr            // the address that was asked: option 54
	Requestor *leasequery.Requestor // its stanza in the policy
}

// Refusal says why a query is not answered. Over UDP the requestor gets nothing; over TCP it gets the status and the text.
type Refusal struct {
	Reason string        // a metric's label
	Status dhcpv6.Status // the servers and the log of queries use these names for both families
	Text   string        // for people; it says nothing about a customer
}

// Why a query is not answered, beside leasequery.DiscardNotFresh.
const (
	ReasonMalformed  = "malformed-query"
	ReasonNotAllowed = "not-allowed"
	ReasonInDoubt    = "in-doubt"
)

func malformed(text string) Refusal {
	return Refusal{ReasonMalformed, dhcpv6.StatusMalformedQuery, text}
}
func notAllowed(text string) Refusal { return Refusal{ReasonNotAllowed, dhcpv6.StatusNotAllowed, text} }
func inDoubt(text string) Refusal    { return Refusal{ReasonInDoubt, dhcpv6.StatusQueryTerminated, text} }

func notFresh() Refusal {
	return Refusal{leasequery.DiscardNotFresh, dhcpv6.StatusQueryTerminated, "this server is not up to date; ask another"}
}

// Why the cluster cannot say that there is no lease.
const (
	doubtSource   = "the cluster may have missed a lease: the source of this subnet is not up to date"
	doubtUnstated = "leases may be missing: no source of IPv4 leases has sent all of its leases yet"
	doubtVPN      = "several sources have this address in a pool, and the cluster cannot tell their VPNs apart"
)

// codes is a set of option codes.
type codes [4]uint64

func (s *codes) add(c dhcpv4.OptionCode)      { s[c/64] |= 1 << (c % 64) }
func (s *codes) remove(c dhcpv4.OptionCode)   { s[c/64] &^= 1 << (c % 64) }
func (s *codes) has(c dhcpv4.OptionCode) bool { return s[c/64]&(1<<(c%64)) != 0 }

// query is what a message asks for, copied out of it. Its memory is used for one query after another.
type query struct {
	kind      dhcpv6.QueryType // 0 if it has no key
	selection binding.Query
	header    dhcpv4.Header // of the answers, without a client
	shown     codes         // the options that answers have, where there is a value
	asked     codes         // the options in its request list
	vpn       bool          // whether it names a VPN (RFC 6607)
	info      dhcpv4.SubOptions
	clientID  []byte
	scratch   []byte
}

// read reads what queries over UDP and TCP have in common.
func (q *query) read(m *dhcpv4.Message) Refusal {
	q.kind = 0
	q.header = dhcpv4.Header{Op: dhcpv4.BootReply, TransactionID: m.TransactionID, Flags: m.Flags, RelayAddress: m.RelayAddress}
	q.clientID, _ = m.Options.Value(dhcpv4.OptionClientID, q.clientID[:0])
	q.info, _ = m.Options.Value(dhcpv4.OptionRelayAgentInfo, q.info[:0])
	if len(q.info) > binding.MaxRelayAgentInfo || !q.info.Valid() {
		return malformed("option 82 is malformed")
	}
	// Kea and ISC dhcpd send these whether they are asked for or not, and devices are tested against them.
	q.shown, q.asked = codes{}, codes{}
	for _, c := range [...]dhcpv4.OptionCode{dhcpv4.OptionLeaseTime, dhcpv4.OptionLastTransaction, dhcpv4.OptionClientID, dhcpv4.OptionRelayAgentInfo, dhcpv4.OptionAssociatedIP} {
		q.shown.add(c)
	}
	q.scratch, _ = m.Options.Value(dhcpv4.OptionRequestList, q.scratch[:0])
	for _, c := range q.scratch {
		q.shown.add(dhcpv4.OptionCode(c))
		q.asked.add(dhcpv4.OptionCode(c))
	}
	var named bool
	q.scratch, named = m.Options.Value(dhcpv4.OptionVSS, q.scratch[:0])
	sub, ok := q.info.First(dhcpv4.SubOptionVSS)
	q.vpn = named && !isGlobal(q.scratch) || ok && !isGlobal(sub)
	return Refusal{}
}

// isGlobal reports whether a selection of virtual subnets has the global address space.
func isGlobal(vss []byte) bool {
	return len(vss) > 0 && (vss[0] == dhcpv4.VSSGlobal || vss[0] == dhcpv4.VSSAll)
}

// hasMAC reports whether a query names a hardware address. Some libraries set htype and hlen in every message.
func hasMAC(m *dhcpv4.Message) bool {
	return slices.ContainsFunc(m.HardwareAddress, func(b byte) bool { return b != 0 })
}

func (q *query) by(kind dhcpv6.QueryType, by binding.By, value []byte) {
	q.kind, q.selection = kind, binding.Query{Family: binding.IPv4, By: by, Value: value}
}

func (q *query) byMAC(m *dhcpv4.Message) {
	q.scratch = binding.AppendDUID4(q.scratch[:0], m.HardwareType, m.HardwareAddress, nil)
	q.by(leasequery.QueryByMAC, binding.ByMAC, q.scratch)
}

// widen makes a query that has found nothing ask for its key as servers store it, and reports whether that differs. Kea does not store the type
// of hardware, so all of its leases have type 1. ISC dhcpd drops the last zero of a remote-id that is otherwise printable.
func (q *query) widen() bool {
	if id, cut := bytes.CutSuffix(q.selection.Value, []byte{0}); q.kind == dhcpv6.QueryByRemoteID && cut && len(id) > 0 &&
		!slices.ContainsFunc(id, func(b byte) bool { return b < ' ' || b > '~' }) {
		q.selection.Value = id
		return true
	}
	if q.kind != leasequery.QueryByMAC {
		return false
	}
	l := binding.ReadLease4(netip.Addr{}, q.scratch, nil)
	q.scratch = binding.AppendDUID4(q.scratch[:0], dhcpv4.HardwareEthernet, l.HardwareAddress, nil) // in place: only the type changes
	return l.HardwareType != dhcpv4.HardwareEthernet
}

// parseUDP reads a DHCPLEASEQUERY. RFC 4388 6.3 wants exactly one key. Of several, the first counts, as at ISC dhcpd; a remote-id beside
// another key is the requestor's own (RFC 6148 5).
func (q *query) parseUDP(m *dhcpv4.Message) Refusal {
	if r := q.read(m); r.Reason != "" {
		return r
	}
	switch remoteID, _ := q.info.First(dhcpv4.SubOptionRemoteID); {
	case m.ClientAddress.IsValid():
		q.kind, q.selection = dhcpv6.QueryByAddress, byAddress(m.ClientAddress)
	case len(q.clientID) > 0:
		q.by(dhcpv6.QueryByClientID, binding.ByClientID, q.clientID)
	case hasMAC(m):
		q.byMAC(m)
	case len(remoteID) > 0:
		q.by(dhcpv6.QueryByRemoteID, binding.ByRemoteID, remoteID)
	default:
		return malformed("the query has neither ciaddr, client-id, chaddr nor remote-id")
	}
	return Refusal{}
}

// parseTCP reads a DHCPBULKLEASEQUERY (RFC 6926 8.2).
func (q *query) parseTCP(m *dhcpv4.Message) Refusal {
	if r := q.read(m); r.Reason != "" {
		return r
	}
	if m.ClientAddress.IsValid() || m.YourAddress.IsValid() || m.ServerAddress.IsValid() {
		return malformed("ciaddr, yiaddr and siaddr must be zero; a query by address needs UDP")
	}
	q.by(leasequery.QueryForAll, binding.ByEverything, nil)
	keys := 0
	if hasMAC(m) {
		keys++
		q.byMAC(m)
	}
	if m.Options.Has(dhcpv4.OptionClientID) {
		keys++
		q.by(dhcpv6.QueryByClientID, binding.ByClientID, q.clientID)
	}
	for code, v := range q.info.All {
		switch code {
		case dhcpv4.SubOptionRemoteID:
			keys++
			q.by(dhcpv6.QueryByRemoteID, binding.ByRemoteID, v)
		case dhcpv4.SubOptionRelayID:
			keys++
			q.by(dhcpv6.QueryByRelayID, binding.ByRelayID, v)
		}
	}
	switch {
	case keys > 1:
		q.kind = 0
		return notAllowed("the query has more than one of chaddr, client-id, remote-id and relay-id")
	case keys == 1 && len(q.selection.Value) == 0:
		return malformed("the client-id, remote-id or relay-id is empty")
	}
	return Refusal{}
}

func byAddress(a netip.Addr) binding.Query {
	return binding.Query{Family: binding.IPv4, By: binding.ByAddress, Key: binding.Key{Prefix: netip.PrefixFrom(a, 32)}, Only: true}
}

// matches reports whether an entry of a selected client is itself what the query looks for.
func (q *query) matches(duid []byte, e *binding.Entry) bool {
	s := &q.selection
	switch s.By {
	case binding.ByEverything:
		return true
	case binding.ByAddress:
		return e.Prefix == s.Key.Prefix
	case binding.ByMAC:
		return string(duid) == string(s.Value)
	}
	return string(binding.ReadID4(duid, e.Options, s.By)) == string(s.Value)
}

// TypeName returns a type of query as the policy and the metrics call it.
func TypeName(t dhcpv6.QueryType) string {
	return [...]string{"unknown", "address", "client-id", "relay-id", "link-address", "remote-id", "mac", "all"}[t]
}

// IsTrial reports whether a query has querylog.TrialVendorClass.
func IsTrial(m *dhcpv4.Message) bool {
	var class [255]byte
	v, _ := m.Options.Value(dhcpv4.OptionVendorClass, class[:0])
	return string(v) == querylog.TrialVendorClass
}

// Describe returns what a DHCPBULKLEASEQUERY asks for, for the log of queries.
func Describe(m *dhcpv4.Message) querylog.Query {
	out := querylog.Query{Kind: querylog.Bulk, IPv4: true, Trial: IsTrial(m),
		Narrowed: m.Options.Has(dhcpv4.OptionQueryStartTime) || m.Options.Has(dhcpv4.OptionQueryEndTime)}
	var q query
	if q.parseTCP(m); q.kind == leasequery.QueryByMAC {
		out.Type, out.Value = q.kind, m.HardwareAddress
	} else if q.kind != 0 {
		out.Type, out.Value = q.kind, q.selection.Value[:min(len(q.selection.Value), binding.MaxOption4)]
	}
	return out
}

// Limits of a message over UDP, in octets.
const (
	maxDatagram = 1472 // what Ethernet carries without fragments
	minAccepted = 576  // of an IP packet that every host accepts (RFC 2132 9.10)
	ipAndUDP    = 28
)

// room returns how long the answer to a query over UDP may be.
func room(m *dhcpv4.Message) int {
	var two [2]byte
	if v, _ := m.Options.Value(dhcpv4.OptionMaxMessageSize, two[:0]); len(v) == len(two) {
		return min(max(int(binary.BigEndian.Uint16(v)), minAccepted)-ipAndUDP, maxDatagram)
	}
	return maxDatagram
}
