package pages

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
)

// sentLeases is what was stated of each address, some 50 octets each. An address is never leased and a delegated prefix at once.
type sentLeases map[[16]byte]sentLease

// sentLease is what was stated of an address.
type sentLease struct {
	said uint64 // the same for leases of which the same is said; saidEnded: that it is not leased
	at   uint32 // the last transaction of a lease in force, in seconds since 1970
	bits uint8
	kind binding.Kind
}

// saidEnded is what an end says. No lease in force has it.
const saidEnded = 0

func listedOf(r *record.Row) sentLease {
	l := sentLease{said: saidEnded, bits: uint8(r.Prefix.Bits()), kind: r.Kind}
	if r.Leased() {
		l.said, l.at = max(record.ContentOf(r)^uint64(r.Transaction()), saidEnded+1), uint32(r.Transaction())
	}
	return l
}

func (l sentLeases) add(rows []record.Row) {
	for i := range rows {
		l[rows[i].Prefix.Addr().As16()] = listedOf(&rows[i])
	}
}

// has tells whether exactly this was stated of an address on Kea's pages.
func (l sentLeases) has(r *record.Row) bool {
	stated, ok := l[r.Prefix.Addr().As16()]
	return ok && stated == listedOf(r)
}

func (l sentLeases) remove(rows []record.Row) {
	for i := range rows {
		delete(l, rows[i].Prefix.Addr().As16())
	}
}

// ends are the ends of leases that Kea's pages do not list any more, in their order.
func (l sentLeases) ends() []record.Row {
	out := make([]record.Row, 0, len(l))
	for _, a := range slices.SortedFunc(maps.Keys(l), func(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) }) {
		out = append(out, l[a].end(a))
	}
	return out
}

// end is the end of a lease that Kea's pages do not list any more.
func (l sentLease) end(a [16]byte) record.Row {
	return record.Row{Prefix: netip.PrefixFrom(netip.AddrFrom16(a).Unmap(), int(l.bits)), Kind: l.kind, Expire: int64(l.at)}
}
