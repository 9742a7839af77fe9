package fsm

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Change is a binding.Change that is about to be written to the log. It carries the age of the last transaction instead of an absolute
// time. Apply computes LastTransaction from this age, so the clock of the source does not matter.
type Change struct {
	binding.Change
	AgeMS int64 // milliseconds between the client's last transaction and the proposal of the log entry; used instead of LastTransaction
}

// The payload of a changes entry has three parts: a session, the number of changes as a varint, and the changes. Each change is encoded as follows:
//
//	 0 event      the lowest 3 bits; the next 2 bits are the kind, and the highest 3 bits are the reason
//	of an upsert or an end:
//	 1 same       flags. A field that equals that of the previous upsert or end is left out: 1 the DUID, 2 the link name, 4 the chain, 8 the options.
//	              16: the end has a client-id; from format level 15 on, 32: it has a stamp; 64: it has a delay
//	   age        varint, zigzag, milliseconds
//	   length     1, of the prefix, plus 192 for IPv4; then as many octets of its address as it has significant ones
//	   iaid       4
//	   duid       1 of length, then the octets
//	of an end with a client-id, then:
//	   client-id  1 of length, then the octets
//	of an end with a stamp, then:
//	   stamp      4
//	of an end with a delay, then:
//	   delay      2, seconds
//	of an upsert, then:
//	   preferred  4
//	   valid      4
//	   stamp      4
//	   link name  1 of length, then the octets
//	   chain      varint of length, then the octets
//	   options    varint of length, then the octets
//	of a link's definition, or of its removal, which ends after the label:
//	   label      text: varint of length, then the octets
//	   names      varint of how many, then texts
//	   prefixes   varint of how many, then each as above
//	   relays     varint of how many, then 16 octets each; IPv4 is mapped
//	of a definition with more to say (event 5), then:
//	   flags      1: 1 if it is complete; 2 if it has details
//	   pools      varint of how many, then each as above
//	of a definition with details, then:
//	   title      text
//	   network    text
//	   addresses  varint of how many pools, then the first and the last address of each, in 16 octets
const (
	sameDUID = 1 << iota
	sameName
	sameChain
	sameOptions
	hasClientID
	hasStamp
	hasDelay

	allSame = sameDUID | sameName | sameChain | sameOptions
)

// eventExtent is the event code of a link definition that has pools or is complete.
const eventExtent = binding.RemoveLink + 1

// The flags of a link definition.
const (
	linkComplete = 1 << iota
	linkDetails
)

// AppendChanges appends a log entry with 1 to MaxChanges changes of one source. The error wraps binding.ErrInvalid and names the invalid
// change. After an error, dst is returned unchanged.
func AppendChanges(dst []byte, s Session, changes []Change) ([]byte, error) {
	from := len(dst)
	out, err := appendSessionEntry(dst, TypeChanges, s)
	if err != nil {
		return dst, err
	}
	if len(changes) == 0 || len(changes) > MaxChanges {
		return dst, fmt.Errorf("changes entry: %w: %d changes, want 1 to %d", binding.ErrInvalid, len(changes), MaxChanges)
	}
	out = binary.AppendUvarint(out, uint64(len(changes)))
	var before repeated
	for i := range changes {
		c := &changes[i]
		if err := c.Validate(); err != nil {
			return dst, fmt.Errorf("changes entry: change %d of %d: %w", i, len(changes), err)
		}
		out = appendChange(out, c, &before)
	}
	if len(out)-from > MaxEntry {
		return dst, fmt.Errorf("changes entry: %w: %d octets, want at most %d", binding.ErrInvalid, len(out)-from, MaxEntry)
	}
	return out, nil
}

// repeated has the fields that a change may share with the one before it in a log entry, where they are then left out.
type repeated struct {
	duid, name, chain, options []byte
}

func appendChange(dst []byte, c *Change, before *repeated) []byte {
	b := &c.Binding
	switch c.Event {
	case binding.DefineLink:
		return appendLink(dst, c.Link)
	case binding.RemoveLink:
		return appendText(append(dst, byte(c.Event)), c.Link.Label)
	}
	head := byte(c.Event) | byte(b.Kind)<<3
	same := byte(0)
	if string(b.DUID) == string(before.duid) {
		same |= sameDUID
	}
	if c.Event == binding.End {
		head |= byte(c.Reason) << 5
		if len(c.ClientID) > 0 {
			same |= hasClientID
		}
		if b.Stamp != 0 {
			same |= hasStamp
		}
		if c.Delay != 0 {
			same |= hasDelay
		}
	} else {
		if string(b.LinkName) == string(before.name) {
			same |= sameName
		}
		if string(b.Chain) == string(before.chain) {
			same |= sameChain
		}
		if string(b.Options) == string(before.options) {
			same |= sameOptions
		}
	}
	dst = binary.AppendVarint(append(dst, head, same), c.AgeMS)
	dst = binary.BigEndian.AppendUint32(appendPrefix(dst, b.Prefix), b.IAID)
	if same&sameDUID == 0 {
		dst = append(append(dst, byte(len(b.DUID))), b.DUID...)
		before.duid = b.DUID
	}
	if same&hasClientID != 0 {
		dst = append(append(dst, byte(len(c.ClientID))), c.ClientID...)
	}
	if same&hasStamp != 0 {
		dst = binary.BigEndian.AppendUint32(dst, b.Stamp)
	}
	if same&hasDelay != 0 {
		dst = binary.BigEndian.AppendUint16(dst, c.Delay)
	}
	if c.Event == binding.End {
		return dst
	}
	dst = binary.BigEndian.AppendUint32(dst, b.Preferred)
	dst = binary.BigEndian.AppendUint32(dst, b.Valid)
	dst = binary.BigEndian.AppendUint32(dst, b.Stamp)
	if same&sameName == 0 {
		dst = append(append(dst, byte(len(b.LinkName))), b.LinkName...)
		before.name = b.LinkName
	}
	if same&sameChain == 0 {
		dst = appendText(dst, b.Chain)
		before.chain = b.Chain
	}
	if same&sameOptions == 0 {
		dst = appendText(dst, b.Options)
		before.options = b.Options
	}
	return dst
}

func appendLink(dst []byte, l *binding.Link) []byte {
	event, flags := binding.DefineLink, byte(0)
	if l.Complete {
		flags = linkComplete
	}
	if len(l.Title)+len(l.SharedNetwork)+len(l.AddressPools) > 0 {
		flags |= linkDetails
	}
	if len(l.Pools) > 0 || flags != 0 {
		event = eventExtent
	}
	dst = append(dst, byte(event))
	dst = binary.AppendUvarint(appendText(dst, l.Label), uint64(len(l.Names)))
	for _, n := range l.Names {
		dst = appendText(dst, n)
	}
	dst = binary.AppendUvarint(dst, uint64(len(l.Prefixes)))
	for _, p := range l.Prefixes {
		dst = appendPrefix(dst, p)
	}
	dst = binary.AppendUvarint(dst, uint64(len(l.Relays)))
	for _, a := range l.Relays {
		b := a.As16()
		dst = append(dst, b[:]...)
	}
	if event == binding.DefineLink {
		return dst
	}
	dst = binary.AppendUvarint(append(dst, flags), uint64(len(l.Pools)))
	for _, p := range l.Pools {
		dst = appendPrefix(dst, p)
	}
	if flags&linkDetails != 0 {
		dst = binary.AppendUvarint(appendText(appendText(dst, l.Title), l.SharedNetwork), uint64(len(l.AddressPools)))
		for _, r := range l.AddressPools {
			dst = append(append(dst, r.First.AsSlice()...), r.Last.AsSlice()...)
		}
	}
	return dst
}

// changes decodes the changes that follow the session in a log entry. It reuses the memory of dst, and the slices in the changes point into
// the payload. LastTransaction is set to clock minus the age, but never later than clock: otherwise a source with a wrong age could win
// every conflict forever.
func (c *cursor) changes(dst []binding.Change, clock binding.Time) ([]binding.Change, error) {
	dst = dst[:0]
	n := int(min(c.uvarint("number of changes"), MaxChanges+1))
	if n == 0 || n > MaxChanges {
		c.fail("number of changes")
		return dst, c.err()
	}
	var before repeated
	for i := range n {
		dst = append(dst, binding.Change{})
		ch := &dst[i]
		if c.change(ch, clock, &before); c.failed != "" {
			return dst, fmt.Errorf("change %d of %d: %w", i, n, c.err())
		}
		if err := ch.Validate(); err != nil {
			return dst, fmt.Errorf("change %d of %d: %w: %w", i, n, ErrCorrupt, err)
		}
	}
	if err := c.err(); err != nil {
		return dst, fmt.Errorf("after %d changes: %w", n, err)
	}
	return dst, nil
}

func (c *cursor) change(ch *binding.Change, clock binding.Time, before *repeated) {
	head := c.octet("event")
	ch.Event = binding.Event(head & 7)
	ch.Reason = binding.State(head >> 5)
	switch {
	case ch.Event != binding.End && ch.Reason != 0 || ch.Event > binding.End && head>>3 != 0:
		c.fail("event")
		return
	case ch.Event == binding.DefineLink:
		ch.Link = c.link()
		return
	case ch.Event == eventExtent:
		ch.Event, ch.Link = binding.DefineLink, c.link()
		c.extent(ch.Link)
		return
	case ch.Event == binding.RemoveLink:
		ch.Link = &binding.Link{Label: string(c.octets(binding.MaxLinkName, "link label"))}
		return
	}
	b := &ch.Binding
	b.Kind = binding.Kind(head >> 3 & 3)
	same := c.octet("repetitions")
	if isEnd := ch.Event == binding.End; !isEnd && same > allSame || isEnd && same&^(hasClientID|hasStamp|hasDelay) > sameDUID {
		c.fail("repetitions")
	}
	b.LastTransaction = ago(clock, c.varint("age"))
	b.Prefix = c.prefix("prefix")
	if fixed := c.take(4, "iaid"); fixed != nil {
		b.IAID = binary.BigEndian.Uint32(fixed)
	}
	if same&sameDUID == 0 {
		before.duid = c.take(int(c.octet("duid")), "duid")
	}
	b.DUID = before.duid
	if same&hasClientID != 0 {
		ch.ClientID = c.take(int(c.octet("client-id")), "client-id")
	}
	if same&hasStamp != 0 {
		if fixed := c.take(4, "stamp"); fixed != nil {
			b.Stamp = binary.BigEndian.Uint32(fixed)
		}
	}
	if same&hasDelay != 0 {
		if fixed := c.take(2, "delay"); fixed != nil {
			ch.Delay = binary.BigEndian.Uint16(fixed)
		}
	}
	if ch.Event == binding.End {
		return
	}
	if fixed := c.take(12, "lifetimes"); fixed != nil {
		b.Preferred = binary.BigEndian.Uint32(fixed)
		b.Valid = binary.BigEndian.Uint32(fixed[4:])
		b.Stamp = binary.BigEndian.Uint32(fixed[8:])
	}
	if same&sameName == 0 {
		before.name = c.take(int(c.octet("link name")), "link name")
	}
	if same&sameChain == 0 {
		before.chain = c.octets(binding.MaxChain, "relay chain")
	}
	if same&sameOptions == 0 {
		before.options = c.octets(binding.MaxOptions, "client options")
	}
	b.LinkName, b.Chain, b.Options = before.name, before.chain, before.options
}

// ago returns clock minus age, which is in milliseconds. The result is never after clock, and never before 0.
func ago(clock binding.Time, age int64) binding.Time {
	if age < 0 {
		return clock
	}
	return max(clock-binding.Time(min(age, int64(clock))), 0)
}

func (c *cursor) link() *binding.Link {
	l := &binding.Link{Label: string(c.octets(binding.MaxLinkName, "link label"))}
	for range c.count(binding.MaxLinkNames, "link names") {
		l.Names = append(l.Names, string(c.octets(binding.MaxLinkName, "link name")))
	}
	for range c.count(binding.MaxLinkPrefixes, "link prefixes") {
		l.Prefixes = append(l.Prefixes, c.prefix("link prefix"))
	}
	for range c.count(binding.MaxLinkRelays, "relay addresses") {
		if b := c.take(16, "relay address"); b != nil {
			l.Relays = append(l.Relays, netip.AddrFrom16([16]byte(b)).Unmap())
		}
	}
	return l
}

// extent reads what follows the relays in a definition with eventExtent.
func (c *cursor) extent(l *binding.Link) {
	flags := c.octet("complete")
	if l.Complete = flags&linkComplete != 0; flags > linkComplete|linkDetails {
		c.fail("complete")
	}
	for range c.count(binding.MaxLinkPools, "link pools") {
		l.Pools = append(l.Pools, c.prefix("link pool"))
	}
	if flags&linkDetails == 0 {
		return
	}
	l.Title = string(c.octets(binding.MaxLinkName, "link title"))
	l.SharedNetwork = string(c.octets(binding.MaxLinkName, "shared network"))
	for range c.count(binding.MaxLinkPools, "address pools") {
		if b := c.take(32, "address pool"); b != nil {
			l.AddressPools = append(l.AddressPools, binding.Range{First: netip.AddrFrom16([16]byte(b)), Last: netip.AddrFrom16([16]byte(b[16:]))})
		}
	}
}
