package leaseevent

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Kind says what has happened. The numbers are those of LeaseEvent.Kind in the gRPC contract.
type Kind uint8

// The kinds of events.
const (
	Begin Kind = iota + 1
	Move       // the client keeps its lease, on another line or from another source
	Renew
	End
	Doubt // it is not known who uses the address, until this lease has run out
	Proof // how complete a source is

	Unseen Kind = 10 // no agent observed a source, or one of its leases, between the times Seen and Until
)

// The reasons of a Move.
const (
	NewLine   = "line"
	KnownLine = "line-known" // the lease had no line before
	NewSource = "source"
)

// The reasons of a Doubt.
const (
	Conflict = "conflict" // another server has given the address to another client
	Missing  = "missing"  // the server no longer has the lease, and nobody saw its end
	Settled  = "settled"  // the server has renewed a lease that was in doubt or unseen, or the end of a missing lease is known
	Overdue  = "overdue"  // the lease has run out, but may have been renewed; the event has the time until that is checked again
)

// The reasons for which one lease is Unseen, beside Overdue.
const (
	Renewed = "renewed" // the client has a new transaction, so it may have been without the lease before that
	Deleted = "deleted" // one server has deleted the lease, which may have been a release, and another still has it
	Old     = "old"     // a proof that is newer than the lease did not have it: it comes late, or its server has gone back to it
)

// Position orders events. The time comes first, because a recovered cluster uses the indexes of lost entries again.
type Position struct {
	Clock  binding.Time
	Index  uint64 // of the log entry
	Number uint32 // within that entry
}

// Compare returns -1, 0 or 1, as cmp.Compare does.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Clock, o.Clock), cmp.Compare(p.Index, o.Index), cmp.Compare(p.Number, o.Number))
}

// String returns the form that readers keep.
func (p Position) String() string { return fmt.Sprintf("%d-%d-%d", p.Clock, p.Index, p.Number) }

// ParsePosition is the inverse of Position.String.
func ParsePosition(s string) (p Position, err error) {
	if _, err := fmt.Sscanf(s, "%d-%d-%d", &p.Clock, &p.Index, &p.Number); err != nil || p.String() != s {
		return p, fmt.Errorf("position %.80q: want the position of an event, or 0", s)
	}
	return p, nil
}

// Event is one event.
type Event struct {
	Position
	Kind      Kind
	Reason    string // of a proof: why there is none
	Source    string
	Prefix    netip.Prefix // of a proof: all addresses of the source's family; invalid if the source is forgotten, or unseen as a whole
	Delegated bool
	Link      netip.Prefix
	Time      binding.Time // of the client's last transaction; of a proof: up to when the source is complete
	Valid     uint32       // seconds from Time
	Seen      binding.Time // of a proof: up to when each lease was seen at a server; else when it was last seen, if that is not recent
	Until     binding.Time // when the lease or the source was seen again, or the doubt ends; 0: that is not known yet
	DUID      []byte
	Chain     binding.Chain
	Options   []byte
	LeftOut   []netip.Prefix // of a proof: where it does not hold
}

func appendText[T ~string | ~[]byte](dst []byte, text T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

func appendPrefix(dst []byte, p netip.Prefix) []byte {
	at := len(dst)
	dst, _ = p.AppendBinary(append(dst, 0)) // it cannot fail
	dst[at] = byte(len(dst) - at - 1)
	return dst
}

// append encodes the event. The encoding never leaves the process.
func (e *Event) append(dst []byte) []byte {
	kind := uint64(e.Kind) << 1
	if e.Delegated {
		kind++
	}
	for _, n := range [...]uint64{uint64(e.Clock), e.Index, uint64(e.Number), kind, uint64(e.Time), uint64(e.Valid), uint64(e.Seen), uint64(e.Until), uint64(len(e.LeftOut))} {
		dst = binary.AppendUvarint(dst, n)
	}
	for _, p := range e.LeftOut {
		dst = appendPrefix(dst, p)
	}
	dst = appendText(appendText(appendPrefix(appendPrefix(dst, e.Prefix), e.Link), e.Reason), e.Source)
	return appendText(appendText(appendText(dst, e.DUID), e.Chain), e.Options)
}

// decoder reads what Event.append wrote.
type decoder []byte

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(*d)
	*d = (*d)[size:]
	return n
}

func (d *decoder) text() (b []byte) {
	n := d.number()
	b, *d = (*d)[:n], (*d)[n:]
	return b
}

func (d *decoder) prefix() (p netip.Prefix) {
	_ = p.UnmarshalBinary(d.text()) // appendPrefix wrote it
	return p
}

func (d *decoder) event() (e Event) {
	e.Position = Position{binding.Time(d.number()), d.number(), uint32(d.number())}
	kind := d.number()
	e.Kind, e.Delegated, e.Time, e.Valid = Kind(kind>>1), kind&1 == 1, binding.Time(d.number()), uint32(d.number())
	e.Seen, e.Until = binding.Time(d.number()), binding.Time(d.number())
	for range d.number() {
		e.LeftOut = append(e.LeftOut, d.prefix())
	}
	e.Prefix, e.Link, e.Reason, e.Source = d.prefix(), d.prefix(), string(d.text()), string(d.text())
	e.DUID, e.Chain, e.Options = d.text(), d.text(), d.text()
	return e
}
