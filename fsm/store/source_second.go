package store

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/leasehold/leasehold/fsm/binding"
)

// second is the second reporter of an active lease: another source than its owner, or another agent of the same source, that has the same
// address or prefix for the same client and IAID. If the owner drops the lease although the client has not ended it, the lease passes to
// the second reporter. From format level 7 on.
type second struct {
	source  uint16 // 0: there is none
	gen     uint8  // the generation of that source in which it reported the lease; counted in source.stated like a binding
	expires uint32 // when its version of the lease runs out, in seconds of cluster time
	name    []byte // its name for the link

	further []byte // the other reporters, as they are encoded; from format level 11 on
}

// The encoding of a second reporter, behind the address of an entry that has the bit packedSecond:
//
//	0 source      2
//	2 generation
//	3 name            number of the octet string in the record
//	4 expires     4
//
// If there are further reporters, they stand before it:
//
//	0 zero        2   no source has this number
//	2 how many
//	3 each: source 2, generation, expires 4
const (
	secondOctets  = 8
	furtherHead   = 3
	furtherOctets = 7
)

// furtherSize returns the size of the further reporters at the start of b, with their head.
func furtherSize(b []byte) int {
	if b[0]|b[1] != 0 {
		return 0
	}
	return furtherHead + int(b[2])*furtherOctets
}

func (p packed) hasSecond() bool { return p[0]&packedSecond != 0 }

// second is the octets of the entry's second reporter. It must have one.
func (p packed) second() []byte {
	b := p.reporters()
	return b[furtherSize(b):][:secondOctets]
}

func (p packed) reporters() []byte { return p[entryHead+addressOctets(p[1]):] }

func (p packed) secondSource() uint16 { return binary.LittleEndian.Uint16(p.second()) }

// second is the second reporter of an entry in the record; the zero value if it has none.
func (r record) second(p packed) second {
	if !p.hasSecond() {
		return second{}
	}
	b := p.second()
	x := second{source: binary.LittleEndian.Uint16(b), gen: b[2], name: r.text(b[3]), expires: binary.LittleEndian.Uint32(b[4:])}
	if n := furtherSize(p.reporters()); n > 0 {
		x.further = p.reporters()[furtherHead:n]
	}
	return x
}

func (x *second) append(dst []byte, name uint8) []byte {
	if len(x.further) > 0 {
		dst = append(append(dst, 0, 0, byte(len(x.further)/furtherOctets)), x.further...)
	}
	return binary.LittleEndian.AppendUint32(append(binary.LittleEndian.AppendUint16(dst, x.source), x.gen, name), x.expires)
}

// all yields the second reporter, if there is one, and then the further reporters. These have no link name of their own.
func (x *second) all(yield func(second) bool) {
	next := second{source: x.source, gen: x.gen, expires: x.expires, name: x.name}
	for b := x.further; x.source != 0 && yield(next) && len(b) > 0; b = b[furtherOctets:] {
		next.source, next.gen, next.expires = binary.LittleEndian.Uint16(b), b[2], binary.LittleEndian.Uint32(b[3:])
	}
}

// add adds the reporter y to the reporters x of a lease. One of another source than the lease's owner comes first: only the first has a link
// name, and readers wait only for its source.
func (x *second) add(y second, owner uint16) {
	further := x.further
	if x.source == 0 || x.source == owner && y.source != owner {
		*x, y = y, *x
	}
	if x.further = further; y.source != 0 && len(further) < maxAgents*furtherOctets {
		x.further = binary.LittleEndian.AppendUint32(append(binary.LittleEndian.AppendUint16(further, y.source), y.gen), y.expires)
	}
}

func (x second) clone() second {
	x.name, x.further = bytes.Clone(x.name), bytes.Clone(x.further)
	return x
}

// reporter returns the owner of the lease in the form of a second reporter.
func (e *entry) reporter() second {
	return second{source: e.source, gen: e.gen, name: e.name, expires: uint32(min(e.expiry()/1000+1, math.MaxUint32))}
}

func (x *second) expiry() binding.Time {
	if x.expires == math.MaxUint32 {
		return never
	}
	return binding.Time(x.expires) * 1000
}

// agent is the agent that reported the leases of a source's generation; empty if that is not one known agent.
func (s *Store) agent(source uint16, gen uint8) string {
	if of := s.sourceAt(source).of(gen); of != nil && !of.All && of.Agent != severalAgents {
		return of.Agent
	}
	return ""
}

// besides reports whether x is certainly not the reporter of e, and x's version of the lease has not expired.
func (s *Store) besides(x *second, e *entry) bool {
	switch {
	case x.source == 0 || x.source == e.source && x.gen == e.gen || x.expiry() <= s.clock:
		return false
	case x.source != e.source:
		return true
	}
	agent := s.agent(x.source, x.gen)
	return agent != "" && agent != s.agent(e.source, e.gen)
}

// secondOf chooses the second reporter of a lease from two reports: owner wins, and other loses. known is the previous second reporter. From
// format level 11 on all reporters are kept, and the result is valid until the next call. Before, an entry has room for only one: another
// source is preferred to another agent, because it survives the removal of the owner's whole source.
func (s *Store) secondOf(owner, other *entry, known second) second {
	if s.level < boundedLevel {
		return second{}
	}
	x := other.reporter()
	if s.pairs {
		all := s.reportersBesides(&known, owner, other)
		if s.besides(&x, owner) {
			all.add(x, owner.source)
		}
		return all
	}
	if !s.besides(&known, owner) {
		known = second{}
	}
	if !s.besides(&x, owner) || x.source == owner.source && s.besides(&known, other) {
		return known
	}
	return x
}

// reportersBesides returns those of the known reporters that are neither the owner of a lease nor the reporter of other. The result is valid
// until the next call.
func (s *Store) reportersBesides(known *second, owner, other *entry) second {
	left := second{further: s.further[:0]}
	for x := range known.all {
		if s.besides(&x, owner) && s.besides(&x, other) {
			left.add(x, owner.source)
		}
	}
	return left
}

// noteLoser updates the second reporter of the active lease k after the report e has lost against it. If e is the same lease, its reporter
// becomes the second reporter. If e is an end or another lease, its reporter stops being the second reporter.
func (s *Store) noteLoser(k *known, e *entry, sameLease bool) {
	if sameLease && k.entry.presumed() { // a server has it
		s.edit(move{k.place, k.duid, k.entry.order()}, (*entry).unmark)
	}
	x := k.entry.second
	switch {
	case sameLease:
		x = s.secondOf(&k.entry, e, x)
	case s.pairs:
		x = s.reportersBesides(&x, &k.entry, e)
	case !s.besides(&x, e):
		x = second{}
	}
	if x.source != 0 || k.entry.second.source != 0 {
		s.setSecond(move{k.place, k.duid, k.entry.order()}, x)
	}
}

// setSecond sets the second reporter of a lease in force. That is no change for relays.
func (s *Store) setSecond(m move, x second) { s.edit(m, func(e *entry) { e.second = x }) }

// replaceSecond is setSecond for the entry at offset off of the record at p, which the writer owns. The two agents of a pair take turns as
// second reporter at each renewal, so it writes in place where it can. p is not valid afterwards.
func (s *Store) replaceSecond(p *path, off int, duid []byte, old *entry, x second) {
	e := packed(p.record()[off:])
	switch {
	case x.source == 0 && !e.hasSecond():
	case x.source == 0 || !e.hasSecond() || old.overdue || !bytes.Equal(x.name, old.second.name) || len(x.further) != len(old.second.further):
		s.setSecond(move{p.place(), duid, old.order()}, x)
	default:
		s.countReporters(&old.second, -1)
		s.countReporters(&x, 1)
		x.append(e.reporters()[:0], e.second()[3])
	}
}

// pass hands a lease that the sweep would end to another reporter, and reports whether it did so.
func (s *Store) pass(src *source, m move) bool {
	old, ok := s.entryAt(m)
	if !ok {
		return false
	}
	forget := src.sentences != nil && src.sentences[old.gen].forget
	if !forget && s.withdrawClaim(m, &old, &old) {
		return true
	}
	for x := range old.second.all {
		if !s.besides(&x, &old) || x.source == old.source && !forget || s.hasDropped(&x, &old) {
			continue
		}
		if s.changeOwner(m, old, &x, false); x.source == old.source {
			src.passed.Agents++
		} else {
			src.passed.Sources++
		}
		return true
	}
	return false
}

// hasDropped reports whether a later resync of the reporter x lacks the lease e.
func (s *Store) hasDropped(x *second, e *entry) bool {
	src := s.sourceAt(x.source)
	return src.lacks(x.gen) || src.sweeping && src.over(x.gen, e.stamp, e.valid)
}

// changeOwner makes the reporter x the owner of the lease old, in place of its present owner.
func (s *Store) changeOwner(m move, old entry, x *second, replaced bool) {
	e := old
	e.source, e.gen, e.name, e.replaced = x.source, x.gen, x.name, replaced
	e.second = s.reportersBesides(&old.second, &e, &old)
	e.unmark()                            // Maintain decides again, for the new owner
	if x.expiry() < e.expiry()-ageSlack { // it knows only an earlier transaction
		e.valid = uint32(max(x.expiry()-e.lt, 1000) / 1000)
		e.preferred = min(e.preferred, e.valid)
	}
	e.mark = s.nextMark(m.place)
	s.reportChange(m.place, m.duid, &old, &e)
	s.restate(m.place, m.duid, old, &e, true)
	s.move(m) // the other source may have another link for it
	s.follow(m.duid, &e)
}

// Passed counts the bindings of a source that a sweep transferred instead of ending them. A binding is transferred if another source or
// agent has also reported it.
type Passed struct {
	Sources uint64 // number of bindings that were transferred to another source
	Agents  uint64 // number of bindings that were transferred to another agent of the same source
}

// Passed returns how many bindings of the source were transferred to another source or agent. Counting starts when the store is created or
// restored. Any goroutine may call this method.
func (s *Store) Passed(name string) Passed {
	s.mu.Lock()
	defer s.mu.Unlock()
	if src := s.byName[name]; src != nil {
		return src.passed
	}
	return Passed{}
}
