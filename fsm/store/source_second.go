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
}

// The encoding of a second reporter, behind the address of an entry that has the bit packedSecond:
//
//	0 source      2
//	2 generation
//	3 name            number of the octet string in the record
//	4 expires     4
const secondOctets = 8

func (p packed) hasSecond() bool { return p[0]&packedSecond != 0 }

// second is the octets of the entry's second reporter. It must have one.
func (p packed) second() []byte { return p[entryHead+addressOctets(p[1]):][:secondOctets] }

func (p packed) secondSource() uint16 { return binary.LittleEndian.Uint16(p.second()) }

// second is the second reporter of an entry in the record; the zero value if it has none.
func (r record) second(p packed) second {
	if !p.hasSecond() {
		return second{}
	}
	b := p.second()
	return second{source: binary.LittleEndian.Uint16(b), gen: b[2], name: r.text(b[3]), expires: binary.LittleEndian.Uint32(b[4:])}
}

func (x *second) append(dst []byte, name uint8) []byte {
	return binary.LittleEndian.AppendUint32(append(binary.LittleEndian.AppendUint16(dst, x.source), x.gen, name), x.expires)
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

// secondOf chooses the second reporter of a lease from two reports: owner wins, and other loses. known is the previous second reporter. An
// entry has room for only one. Another source is preferred to another agent, because it survives the removal of the owner's whole source.
func (s *Store) secondOf(owner, other *entry, known second) second {
	if s.level < boundedLevel {
		return second{}
	}
	if !s.besides(&known, owner) {
		known = second{}
	}
	x := second{source: other.source, gen: other.gen, name: other.name, expires: uint32(min(other.expiry()/1000+1, math.MaxUint32))}
	if !s.besides(&x, owner) || x.source == owner.source && s.besides(&known, other) {
		return known
	}
	return x
}

// noteLoser updates the second reporter of the active lease k after the report e has lost against it. If e is the same lease, its reporter
// becomes the second reporter. If e is an end or another lease, its reporter stops being the second reporter.
func (s *Store) noteLoser(k *known, e *entry, sameLease bool) {
	x := k.entry.second
	switch {
	case sameLease:
		x = s.secondOf(&k.entry, e, x)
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
	case x.source == 0 || !e.hasSecond() || !bytes.Equal(x.name, old.second.name):
		s.setSecond(move{p.place(), duid, old.order()}, x)
	default:
		s.sourceAt(old.second.source).stated[old.second.gen]--
		s.sourceAt(x.source).stated[x.gen]++
		x.append(e.second()[:0], e.second()[3])
	}
}

// pass hands a lease that the sweep would end to its second reporter, and reports whether it did so. Another agent of the same source gets
// the lease only after Forget, because both servers of a pair delete the same leases.
func (s *Store) pass(src *source, m move) bool {
	old, ok := s.entryAt(m)
	x := &old.second
	if !ok || !s.besides(x, &old) || x.source == old.source && !src.sentences[old.gen].forget {
		return false
	}
	to := s.sourceAt(x.source)
	if to.lacks(x.gen) || to.sweeping && to.over(x.gen, old.stamp, old.valid) {
		return false
	}
	e := old
	e.source, e.gen, e.name, e.second, e.replaced = x.source, x.gen, x.name, second{}, false
	e.overdue, e.until = false, 0         // Maintain decides again, for the new owner
	if x.expiry() < e.expiry()-ageSlack { // it knows only an earlier transaction
		e.valid = uint32(max(x.expiry()-e.lt, 1000) / 1000)
		e.preferred = min(e.preferred, e.valid)
	}
	e.mark = s.nextMark(m.place)
	s.reportChange(m.place, m.duid, &old, &e)
	s.restate(m.place, m.duid, old, &e, true)
	s.move(m) // the other source may have another link for it
	s.follow(m.duid, &e)
	if to == src {
		src.passed.Agents++
	} else {
		src.passed.Sources++
	}
	return true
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
