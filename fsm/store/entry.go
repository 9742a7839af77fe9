package store

import (
	"bytes"
	"encoding/binary"

	"github.com/leasehold/leasehold/fsm/binding"
)

// entry is one active or ended binding, decoded. Its slices point into the record that it came from.
type entry struct {
	kind      binding.Kind
	state     binding.State
	bits      uint8
	gen       uint8 // generation of the source's resync that last sent the binding
	octets    [16]byte
	source    uint16
	iaid      uint32
	preferred uint32
	valid     uint32
	stamp     uint32
	lt        binding.Time
	mark      uint64       // number of the entry's last change
	own       bool         // for an end: the store ended the binding itself, and lt is the client's last transaction
	overdue   bool         // for an active lease: it has run out, and is kept because its source may have renewed it; see overdue.go
	replaced  bool         // for an active lease: since it was last sent, its client has got another lease or a server has deleted it; see stateAfterSweep
	kept      bool         // for an end: it is kept for at least keepRelaysFor, because of its relay chain
	until     binding.Time // for an end: it is kept at least until this time, even if the history is shorter; for an overdue lease: it is due again then
	second    second       // for an active lease: its second reporter
	chain     []byte
	name      []byte
	options   []byte
}

// The encoding of an entry within a record:
//
//	 0 kind (2 bits), state (3 bits), own or, of an active lease, overdue (1 bit), replaced or, of an end, kept (1 bit), second (1 bit)
//	 1 length of the prefix, 128 for an address, 32 for an IPv4 address (kind NA)
//	 2 chain, 3 name, 4 options: number of the octet string in the record, from 1; 0 for none
//	 5 generation
//	 6 source      2
//	 8 iaid        4
//	12 preferred   4   of an end, see ender; of an IPv4 lease, see infoTime
//	16 valid       4
//	20 stamp       4
//	24 time        6   last transaction; for an end that a session reported (not own): when it ended
//	30 mark        8
//	38 address     as many octets as the length has significant ones
//	   second      8+  only of a lease in force that has a second reporter: see source_second.go
//	   until       6   only of an end, or of an overdue lease
const (
	entryHead  = 38
	entryUntil = 6

	packedOwn      = 1 << 5
	packedOverdue  = packedOwn
	packedReplaced = 1 << 6
	packedKept     = packedReplaced
	packedSecond   = 1 << 7
)

func addressOctets(bits uint8) int { return (int(bits) + 7) / 8 }

// markTime returns the cluster time of a mark. A mark is a change number: its high bits are the cluster time in milliseconds, and its low
// bits count within the millisecond. So one number gives both the order and the time of changes.
func markTime(mark uint64) binding.Time { return binding.ChangeTime(mark) }

// ended reports whether the entry in the store is the end of a binding.
func (e *entry) ended() bool { return e.state != binding.Active }

// told returns the time that a new report is compared with: the last transaction of an active binding, or the time of an end.
func (e *entry) told() binding.Time {
	if e.own {
		return markTime(e.mark)
	}
	return e.lt
}

// ender identifies the cause of an end: the session that reported it or, if the store itself ended the lease (own), the server that last
// sent the lease. It is stored in place of the preferred lifetime, which an end does not need. The generation is no substitute: its number
// may be reused while the end is still kept.
func (e *entry) ender() uint32 { return e.preferred }

// moved reports whether the entry is the end that stays behind when a binding moves to another link or relay chain.
func (e *entry) moved() bool { return e.state == binding.Moved }

func (e *entry) hasSecond() bool { return e.second.source != 0 && !e.ended() }

// extended reports whether the lease was marked as overdue ahead of its expiry: by the patrol, or because it is presumed.
func (e *entry) extended() bool { return e.overdue && e.until <= e.expiry() }

// ranOut reports whether the lease was marked as overdue at its expiry.
func (e *entry) ranOut() bool { return e.overdue && !e.extended() }

// presumed reports whether the lease was deleted, and waits for a look at its owner after the time until: see presumePartner.
func (e *entry) presumed() bool { return e.overdue && e.until < e.expiry() }

// unmark takes back that an active lease is overdue, extended or presumed.
func (e *entry) unmark() { e.overdue, e.until = false, 0 }

func (e *entry) delegated() bool { return e.kind == binding.PD }

// ipv4Bits is the length of an IPv4 lease's address.
const ipv4Bits = 32

func (e *entry) ipv4() bool { return e.bits == ipv4Bits && e.kind == binding.NA }

func (e *entry) address() address {
	return address{octets: e.octets, bits: e.bits, delegated: e.delegated()}
}

// expiry returns when the lifetime of a lease runs out.
func (e *entry) expiry() binding.Time { return expiryOf(e.valid, e.lt) }

func expiryOf(valid uint32, lt binding.Time) binding.Time {
	if at, ok := binding.Expiry(valid, lt); ok {
		return at
	}
	return never
}

// due returns when the entry needs maintenance: when an active binding expires or is overdue again, or when an end is pruned.
func (e *entry) due(history binding.Time) binding.Time {
	return dueOf(e.state, e.valid, e.lt, e.mark, e.until, history, e.kept)
}

func dueOf(s binding.State, valid uint32, lt binding.Time, mark uint64, until, history binding.Time, kept bool) binding.Time {
	if s != binding.Active {
		if kept {
			history = max(history, keepRelaysFor)
		}
		return max(markTime(mark)+history, until)
	}
	if until != 0 {
		return until
	}
	return expiryOf(valid, lt)
}

// order is the place of an entry among those of its client: kind, address, length, live before ended, oldest end first.
type order struct {
	kind   binding.Kind
	octets [16]byte
	bits   uint8
	mark   uint64 // 0 of a binding in force
}

// behindAll sorts after every entry of a client.
var behindAll = order{kind: binding.PD + 1}

func (e *entry) order() order {
	o := order{kind: e.kind, octets: e.octets, bits: e.bits}
	if e.ended() {
		o.mark = e.mark
	}
	return o
}

func (o *order) compare(p *order) int {
	if o.kind != p.kind {
		return int(o.kind) - int(p.kind)
	}
	if c := bytes.Compare(o.octets[:], p.octets[:]); c != 0 {
		return c
	}
	if o.bits != p.bits {
		return int(o.bits) - int(p.bits)
	}
	switch {
	case o.mark < p.mark:
		return -1
	case o.mark > p.mark:
		return 1
	}
	return 0
}

// packed is an encoded entry: octets of a record from the entry's begin on.
type packed []byte

func (p packed) kind() binding.Kind   { return binding.Kind(p[0] & 3) }
func (p packed) state() binding.State { return binding.State(p[0] >> 2 & 7) }
func (p packed) own() bool            { return p[0]&packedOwn != 0 && p.state() != binding.Active }
func (p packed) overdue() bool        { return p[0]&packedOverdue != 0 && p.state() == binding.Active }
func (p packed) expiry() binding.Time { return expiryOf(p.valid(), p.lt()) }
func (p packed) replaced() bool       { return p[0]&packedReplaced != 0 && p.state() == binding.Active }
func (p packed) kept() bool           { return p[0]&packedKept != 0 && p.state() != binding.Active }
func (p packed) bits() uint8          { return p[1] }
func (p packed) ipv4() bool           { return p[1] == ipv4Bits && p.kind() == binding.NA }
func (p packed) gen() uint8           { return p[5] }
func (p packed) source() uint16       { return binary.LittleEndian.Uint16(p[6:]) }
func (p packed) iaid() uint32         { return binary.LittleEndian.Uint32(p[8:]) }
func (p packed) preferred() uint32    { return binary.LittleEndian.Uint32(p[12:]) }
func (p packed) valid() uint32        { return binary.LittleEndian.Uint32(p[16:]) }
func (p packed) stamp() uint32        { return binary.LittleEndian.Uint32(p[20:]) }
func (p packed) lt() binding.Time     { return get48(p[24:]) }
func (p packed) mark() uint64         { return binary.LittleEndian.Uint64(p[30:]) }
func (p packed) setGen(g uint8)       { p[5] = g }

// restate records that the entry was sent again in the generation gen, and clears its flag replaced.
func (p packed) restate(gen uint8) {
	p[0] &^= packedReplaced
	p.setGen(gen)
}

func (p packed) octets() (o [16]byte) {
	copy(o[:], p[entryHead:entryHead+addressOctets(p[1])])
	return o
}

func (p packed) until() binding.Time {
	if p.state() == binding.Active && p[0]&packedOverdue == 0 {
		return 0
	}
	return get48(p[p.size()-entryUntil:])
}

// size is the number of octets of the entry in its client's record in the store.
func (p packed) size() int {
	n := entryHead + addressOctets(p[1])
	if p.state() != binding.Active {
		return n + entryUntil
	}
	if p.hasSecond() {
		n += furtherSize(p[n:]) + secondOctets
	}
	return n + int(p[0]/packedOverdue&1)*entryUntil
}

func (p packed) due(history binding.Time) binding.Time {
	return dueOf(p.state(), p.valid(), p.lt(), p.mark(), p.until(), history, p.kept())
}

func (p packed) order() order {
	o := order{kind: p.kind(), octets: p.octets(), bits: p.bits()}
	if p.state() != binding.Active {
		o.mark = p.mark()
	}
	return o
}

// holds reports whether the entry in a client's record in the store is about the address, in whatever state.
func (p packed) holds(a *address) bool {
	if p[1] != a.bits || (p.kind() == binding.PD) != a.delegated {
		return false
	}
	n := addressOctets(p[1])
	return bytes.Equal(p[entryHead:entryHead+n], a.octets[:n])
}

// renew overwrites in place what a renewal changes of the entry in its client's record in the store.
func (p packed) renew(e *entry) {
	p.restate(e.gen)
	binary.LittleEndian.PutUint16(p[6:], e.source)
	binary.LittleEndian.PutUint32(p[8:], e.iaid)
	binary.LittleEndian.PutUint32(p[12:], e.preferred)
	binary.LittleEndian.PutUint32(p[16:], e.valid)
	binary.LittleEndian.PutUint32(p[20:], e.stamp)
	put48(p[24:], e.lt)
	binary.LittleEndian.PutUint64(p[30:], e.mark)
}

// appendEntry appends the encoding of a client's entry e, whose octet strings have the given numbers in its record.
func appendEntry(dst []byte, e *entry, chain, name, options, secondName uint8) []byte {
	var head [entryHead]byte
	head[0] = uint8(e.kind) | uint8(e.state)<<2
	if e.own || e.overdue {
		head[0] |= packedOwn
	}
	head[1] = e.bits
	head[2], head[3], head[4] = chain, name, options
	packed(head[:]).renew(e)
	if e.replaced && !e.ended() {
		head[0] |= packedReplaced
	}
	if e.kept {
		head[0] |= packedKept
	}
	if e.hasSecond() {
		head[0] |= packedSecond
	}
	dst = append(dst, head[:]...)
	dst = append(dst, e.octets[:addressOctets(e.bits)]...)
	if e.hasSecond() {
		dst = e.second.append(dst, secondName)
	}
	if e.ended() || e.overdue {
		var u [entryUntil]byte
		put48(u[:], e.until)
		dst = append(dst, u[:]...)
	}
	return dst
}
