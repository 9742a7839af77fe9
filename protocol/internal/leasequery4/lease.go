package leasequery4

import (
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
)

// inForce reports whether a lease was not ended, and has not run out.
func inForce(e *binding.Entry, at binding.Time) bool {
	return e.State == binding.Active && binding.Remaining(e.Valid, e.LastTransaction, at) > 0
}

func secondsSince(t, now binding.Time) uint32 {
	return uint32(min(max(0, (now-t)/1000), math.MaxUint32))
}

// walk goes over the clients that a query selects. Its memory is used for one walk after another.
type walk struct {
	cursor binding.Cursor
	client binding.Client
}

// reselecter is a view whose cursors can be used again.
type reselecter interface {
	Reselect(old binding.Cursor, q binding.Query) binding.Cursor
}

func (w *walk) begin(view binding.View, q binding.Query) {
	if r, ok := view.(reselecter); ok && w.cursor != nil {
		w.cursor = r.Reselect(w.cursor, q)
	} else {
		w.cursor = view.Select(q)
	}
}

func (w *walk) next() bool { return w.cursor.Next(&w.client) }

// forget drops all that points into a view: it would keep old state in memory.
func (w *walk) forget() {
	entries := w.client.Entries[:cap(w.client.Entries)]
	clear(entries)
	*w = walk{client: binding.Client{Entries: entries[:0]}}
}

// holder returns the lease in force of an address, which is an entry of w.client; nil if there is none.
func (w *walk) holder(view binding.View, a netip.Addr, at binding.Time) *binding.Entry {
	for w.begin(view, byAddress(a)); w.next(); {
		for i := range w.client.Entries {
			if e := &w.client.Entries[i]; e.Prefix.Addr() == a && inForce(e, at) {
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
	a.left, a.age = binding.Remaining(e.Valid, e.LastTransaction, now), secondsSince(e.LastTransaction, now)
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

// view4 returns a view with what IPv4 needs. One that does not have it is in doubt about everything.
func view4(v binding.View) binding.View4 {
	if four, ok := v.(binding.View4); ok {
		return four
	}
	return doubtful{v}
}

type doubtful struct{ binding.View }

func (doubtful) Stated4() bool                                                 { return false }
func (doubtful) Vacancy(netip.Addr, binding.Time) binding.Vacancy              { return binding.InDoubt }
func (doubtful) AppendPools(dst []binding.Pool, _ binding.Time) []binding.Pool { return dst }
