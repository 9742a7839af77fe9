package leasequery

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// plainCursor is a cursor that encodes the messages about plain clients itself. A client is plain if the answer reports only its bindings.
type plainCursor interface {
	// AppendPlain appends one framed message for each client, until dst has stop octets or the next client is not plain. Each message begins
	// with head. Lifetimes count from now.
	AppendPlain(dst []byte, stop int, head []byte, now binding.Time) (out []byte, clients, bindings int)
}

// Run is a fast path for Next: it builds the same messages several times faster. It appends the next messages of the answer to dst, each
// with its TCP length prefix (RFC 5460 5.1), and returns the number of messages. It stops when len(dst) reaches the limit in the argument
// "stop". Run handles only clients for which the answer contains bindings alone, without client options or relay data. After Run, call Next
// for the next message.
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
