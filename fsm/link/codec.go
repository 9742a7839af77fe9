package link

import (
	"encoding/binary"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
)

// ErrCorrupt is wrapped by every error about a malformed encoding of the link table.
var ErrCorrupt = errors.New("corrupt table of links")

// This is the binary encoding of a Table. Numbers are unsigned varints. A text is its length, followed by its octets. A list begins with its length. IPv4
// addresses and prefixes are IPv4-mapped. "version N:" before a description means that the field or value exists from version N on.
//
//	version       1 octet: 3, or 4 while definitions are retired. Versions 1 and 2 are read but never written
//	review        version 2: 0 if no review is pending; otherwise 1 plus the store position at which the review continues
//	links         a list, by number:
//	  number      the link's number minus that of the link before it
//	  records     client records on the link
//	  prefixes    a list, sorted: 16 octets of address, 1 of length
//	sources       a list, by name:
//	  name        text
//	  definitions a list, by label:
//	    label     text
//	    link      number
//	    stated    1 octet: 1 if the source has sent it since its last BeginSweep; version 4: 2 if it is retired; else 0
//	    names     a list of texts, sorted
//	    relays    a list of 16 octets, sorted
//	    complete  version 2: 1 octet: 1 if it is complete, plus 2 if it has details
//	    pools     version 2: as prefixes
//	    details   title and shared network as texts, and a list of address pools: twice 16 octets
//	  due         version 4: how many at the front of leaving are retired
//	  leaving     version 2: a list of definitions, as they were replaced
//	again         version 3: 1 octet: whether another review follows
//	former        version 3: a list, by number, of links that link-addresses selected before the changes under review:
//	  number      of the link
//	  prefixes    of those link-addresses
const (
	tableVersion    = 1
	provenVersion   = 2
	deferredVersion = 3
	retiringVersion = 4
)

// AppendBinary appends the encoding of the link table to dst. Equal tables have equal encodings.
func (t *Table) AppendBinary(dst []byte) []byte {
	dst = slices.Grow(dst, t.links.n*(octetsOfPrefix+6)) // nearly all links of a large table have one prefix
	version := byte(deferredVersion)
	names := slices.Sorted(maps.Keys(t.sources))
	if slices.ContainsFunc(names, t.Retiring) {
		version = retiringVersion
	}
	if dst = append(dst, version); t.links.moving {
		dst = binary.AppendUvarint(dst, t.review+1)
	} else {
		dst = append(dst, 0)
	}
	dst = binary.AppendUvarint(dst, uint64(t.links.n))
	before := binding.LinkID(0)
	for id := range t.links.All() {
		dst = binary.AppendUvarint(dst, uint64(id-before))
		dst = binary.AppendUvarint(dst, uint64(*t.records.at(id)))
		dst = binary.AppendUvarint(dst, uint64(t.links.record(id).count()))
		dst = t.links.appendIdentity(dst, id)
		before = id
	}
	dst = binary.AppendUvarint(dst, uint64(len(t.sources)))
	for _, name := range names {
		s := t.sources[name]
		dst = appendText(dst, name)
		dst = binary.AppendUvarint(dst, uint64(len(s.definitions)))
		for _, label := range slices.Sorted(maps.Keys(s.definitions)) {
			dst = s.definitions[label].appendBinary(dst)
		}
		if version == retiringVersion {
			dst = binary.AppendUvarint(dst, uint64(s.due))
		}
		dst = binary.AppendUvarint(dst, uint64(len(s.leaving)))
		for _, d := range s.leaving {
			dst = d.appendBinary(dst)
		}
	}
	return t.appendFormer(appendBool(dst, t.again))
}

func (t *Table) appendFormer(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(t.former)))
	for _, id := range slices.Sorted(maps.Keys(t.former)) {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(id)), uint64(len(t.former[id])))
		dst = append(dst, identityOf(canonical(t.former[id], comparePrefixes))...)
	}
	return dst
}

func (d *definition) appendBinary(dst []byte) []byte {
	dst = binary.AppendUvarint(appendText(dst, d.label), uint64(d.link))
	dst = binary.AppendUvarint(append(dst, byte(d.standing())), uint64(len(d.names)))
	for _, n := range d.names {
		dst = appendText(dst, n)
	}
	dst = binary.AppendUvarint(dst, uint64(len(d.relays)))
	for _, a := range d.relays {
		b := a.As16()
		dst = append(dst, b[:]...)
	}
	flags := len(dst)
	dst = binary.AppendUvarint(appendBool(dst, d.complete), uint64(len(d.pools)))
	for _, p := range d.pools {
		dst = appendPrefix(dst, p)
	}
	if !d.details.equal(details{}) {
		dst[flags] |= hasDetails
		dst = d.appendTo(dst)
	}
	return dst
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func appendText(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// ParseTable decodes a link table that AppendBinary wrote, including the number of client records on each link. The memory that ParseTable
// needs is proportional to len(b). The error wraps ErrCorrupt and names the link or source.
func ParseTable(b []byte) (*Table, error) {
	r := reader{rest: b, whole: len(b)}
	t := New()
	v := r.octet()
	if r.err == nil && (v < tableVersion || v > retiringVersion) {
		r.fail("version %d, want %d to %d", v, tableVersion, retiringVersion)
	}
	// Version 1 chose a binding's link by the link name alone, so the links of all bindings must be checked again. The value 1 starts that review at the
	// first binding.
	review := uint64(1)
	if v >= provenVersion {
		review = r.uvarint()
	}
	id := binding.LinkID(0)
	for n := r.count(2 + octetsOfPrefix); n > 0 && r.err == nil; n-- {
		id = r.link(t, id)
	}
	before := ""
	for n := r.count(2); n > 0 && r.err == nil; n-- {
		name := r.text()
		if name <= before {
			r.fail("source %q after %q", name, before)
		}
		before = name
		r.definitions(t, name, v)
	}
	t.reselects = false // reading the definitions is no change of them
	t.forgetFormer()
	if review > 0 {
		t.Reviewed(review-1, true)
	}
	if v >= deferredVersion {
		r.former(t)
	}
	if len(r.rest) > 0 {
		r.fail("%d octets too many", len(r.rest))
	}
	if r.err != nil {
		return nil, r.err
	}
	return t, nil
}

// link decodes one link, adds it to the table and returns its number. before is the number of the previous link.
func (r *reader) link(t *Table, before binding.LinkID) binding.LinkID {
	step, records := r.uvarint(), r.uvarint()
	prefixes := r.prefixes()
	switch {
	case r.err != nil:
		return before
	case step == 0 || step > maxLink-uint64(before) || records > 1<<32-1 || len(prefixes) == 0:
		r.fail("link %d with %d records and %d prefixes, after link %d", uint64(before)+step, records, len(prefixes), before)
		return before
	}
	id := before + binding.LinkID(step)
	if _, taken := t.lookup(prefixes); taken {
		r.fail("link %d: another has the same prefixes", id)
		return id
	}
	t.numbers.mark(id)
	t.add(id, prefixes)
	*t.records.at(id) = uint32(records)
	return id
}

// definitions reads the links that one source defines, from the octets of the table.
func (r *reader) definitions(t *Table, name string, version byte) {
	before := ""
	for n := r.count(5); n > 0 && r.err == nil; n-- {
		d, as := r.definition(t, name, version)
		switch {
		case r.err != nil:
			return
		case as > retired || as == retired && version < retiringVersion:
			r.fail("source %q: definition %q has the standing %d", name, d.label, as)
			return
		case d.label <= before:
			r.fail("source %q: definition %q after %q", name, d.label, before)
			return
		}
		before = d.label
		t.replace(name, nil, d)
		t.sources[name].enter(d, as)
	}
	if version < provenVersion {
		return
	}
	s, due := t.sources[name], 0
	if version == retiringVersion {
		due = r.count(5)
	}
	for n := r.count(5); n > 0 && r.err == nil; n-- {
		d, _ := r.definition(t, name, version)
		switch {
		case r.err != nil:
			return
		case s == nil:
			s = newSource()
			t.sources[name] = s
		}
		if s.due < due {
			s.leaving, s.due = append(s.leaving, d), s.due+1
		} else {
			s.addLeaving(d)
		}
		t.refer(&Effect{}, name, s, d)
	}
}

func (r *reader) definition(t *Table, source string, version byte) (*definition, standing) {
	d := &definition{label: r.text(), link: binding.LinkID(min(r.uvarint(), maxLink+1))}
	as := standing(r.octet())
	d.names = make([]string, r.count(1))
	for i := range d.names {
		d.names[i] = r.text()
	}
	d.relays = make([]netip.Addr, r.count(16))
	for i := range d.relays {
		d.relays[i] = r.addr()
	}
	if version >= provenVersion {
		flags := r.octet()
		d.complete, d.pools = flags&1 != 0, r.prefixes()
		if flags&hasDetails != 0 {
			d.details = r.details()
		}
	}
	if r.err == nil && (d.label == "" || !t.links.record(d.link).used()) {
		r.fail("source %q: definition %q of link %d", source, d.label, d.link)
	}
	d.names = canonical(d.names, strings.Compare)
	d.relays = canonical(d.relays, netip.Addr.Compare)
	return d, as
}

// former reads what appendFormer wrote, and the octet before it.
func (r *reader) former(t *Table) {
	t.again = r.octet() == 1
	for n := r.count(2 + octetsOfPrefix); n > 0 && r.err == nil; n-- {
		id, prefixes := binding.LinkID(min(r.uvarint(), maxLink+1)), r.prefixes()
		if r.err == nil && !t.links.record(id).used() {
			r.fail("former link %d", id)
		}
		for i := 0; i < len(prefixes) && r.err == nil; i++ {
			t.setFormer(prefixes[i], id)
		}
	}
}

// prefixes reads the sorted list of a link's prefixes.
func (r *reader) prefixes() []netip.Prefix {
	list := make([]netip.Prefix, r.count(octetsOfPrefix))
	for i := range list {
		a := r.addr()
		p := netip.PrefixFrom(a, int(r.octet())-(128-a.BitLen()))
		if r.err == nil && (!p.IsValid() || p != p.Masked() || i > 0 && comparePrefixes(list[i-1], p) >= 0) {
			r.fail("prefix %v", p)
		}
		list[i] = p
	}
	return list
}
