package leasequery

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// plainCursor is a cursor that writes messages itself, about clients of which an answer says nothing but their bindings.
type plainCursor interface {
	// AppendPlain appends frames that begin with head, with the lifetimes left at now, until dst has stop octets or the next client is not
	// plain.
	AppendPlain(dst []byte, stop int, head []byte, now binding.Time) (out []byte, clients, bindings int)
}

// Run appends the messages of the answer that come next, as frames (RFC 5460 5.1), while dst has less than stop octets. It can do so only
// where the answer is plain, and then is several times faster than Next, which would say the same. messages is how many it appended; the one
// behind them is Next's.
func (a *Answer) Run(dst []byte, stop int) (out []byte, messages int) {
	c, ok := a.cursor.(plainCursor)
	if !ok || !a.isPlain() {
		return dst, 0
	}
	a.resume(dst)
	a.tick()
	head := a.appendBase(dhcpv6.AppendHeader(a.head[:0], dhcpv6.MessageLeasequeryData, a.id))
	out, clients, bindings := c.AppendPlain(dst, stop, head, a.now)
	a.reached = len(out)
	a.clients += uint64(clients)
	a.bindings += uint64(bindings)
	return out, clients
}

// isPlain reports whether the next message of the answer begins with another client, and can come from the cursor.
func (a *Answer) isPlain() bool {
	return a.plain && a.phase == data && !a.pending && a.current.next == len(a.current.order)
}

// wantsPlain reports whether the requestor may see all bindings, and gets nothing else about a client.
func (a *Answer) wantsPlain() bool {
	return a.restrictor == nil && a.span == nil && !a.relayData && !slices.ContainsFunc(a.requested, func(c dhcpv6.OptionCode) bool { return !ofRelay(c) })
}
