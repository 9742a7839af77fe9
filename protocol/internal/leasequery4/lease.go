package leasequery4

import (
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// inForce reports whether a lease was not ended, and has not run out.
func inForce(e *binding.Entry, at binding.Time) bool {
	return e.State == binding.Active && binding.Remaining(e.Valid, e.LastTransaction, at) > 0
}

// findHolder returns the lease in force of an address, which is an entry of w.Client; nil if there is none.
func findHolder(w *leaseview.Walk, view binding.View, a netip.Addr, at binding.Time) *binding.Entry {
	for w.Begin(view, byAddress(a)); w.Next(); {
		for i := range w.Client.Entries {
			if e := &w.Client.Entries[i]; e.Prefix.Addr() == a && inForce(e, at) {
				return e
			}
		}
	}
	return nil
}

// begin appends the start of an answer. server is the zero Addr in the later messages over TCP (RFC 6926 8.3).
func begin(dst []byte, h *dhcpv4.Header, t dhcpv4.MessageType, server netip.Addr) []byte {
	dst = h.Append(dst, t)
	if server.IsValid() {
		dst = dhcpv4.AppendAddresses(dst, dhcpv4.OptionServerID, server)
	}
	return dst
}

// active is a DHCPLEASEACTIVE (RFC 4388 6.4.2).
type active struct {
	lease binding.Lease4
	left  uint32 // seconds
	age   uint32 // of the last transaction, in seconds
}

func (a *active) read(duid []byte, e *binding.Entry, now binding.Time) {
	a.lease = binding.ReadLease4(e.Prefix.Addr(), duid, e.Options)
	a.left, a.age = binding.Remaining(e.Valid, e.LastTransaction, now), leaseview.SecondsSince(e.LastTransaction, now)
}

// begin appends the header, the times and the client-id.
func (a *active) begin(dst []byte, q *query, server netip.Addr) []byte {
	h := q.header
	h.ClientAddress, h.HardwareType, h.HardwareAddress = a.lease.Address, a.lease.HardwareType, a.lease.HardwareAddress
	dst = begin(dst, &h, dhcpv4.MessageLeaseActive, server)
	dst = q.appendSeconds(dst, dhcpv4.OptionLeaseTime, a.left)
	dst = q.appendSeconds(dst, dhcpv4.OptionLastTransaction, a.age)
	return q.appendOption(dst, dhcpv4.OptionClientID, a.lease.ClientID, math.MaxInt)
}

// tail is how many octets the message needs at least after those of begin.
func (a *active) tail(q *query) int {
	if len(a.lease.RelayAgentInfo) == 0 || !q.shown.has(dhcpv4.OptionRelayAgentInfo) {
		return 1
	}
	return dhcpv4.OptionOctets(len(a.lease.RelayAgentInfo)) + 1
}

// end appends the host name and the vendor class, unless they would make dst longer than limit, and last option 82 (RFC 3046 2.2).
func (a *active) end(dst []byte, q *query, limit int) []byte {
	limit -= a.tail(q)
	dst = q.appendOption(dst, dhcpv4.OptionHostName, a.lease.HostName, limit)
	dst = q.appendOption(dst, dhcpv4.OptionVendorClass, a.lease.VendorClass, limit)
	return dhcpv4.AppendEnd(q.appendOption(dst, dhcpv4.OptionRelayAgentInfo, a.lease.RelayAgentInfo, math.MaxInt))
}

func (q *query) appendOption(dst []byte, code dhcpv4.OptionCode, value []byte, limit int) []byte {
	if len(value) == 0 || !q.shown.has(code) || len(dst)+dhcpv4.OptionOctets(len(value)) > limit {
		return dst
	}
	return dhcpv4.AppendOption(dst, code, value)
}

func (q *query) appendSeconds(dst []byte, code dhcpv4.OptionCode, seconds uint32) []byte {
	if !q.shown.has(code) {
		return dst
	}
	return dhcpv4.AppendUint32(dst, code, seconds)
}
