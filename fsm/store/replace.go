package store

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// replaceMissing ends leases that the server may have lost, when their client gets another lease instead: e, in a newer transaction. That
// transaction may also have renewed the missing leases, and the server may report this later. So they end like expired leases: such a
// report then only has to be newer than the client's last transaction, not newer than the end.
//
// Until a full statement has ended, it is not known which leases the server lacks. So long the client's older leases are only noted as
// replaced. Any report of such a lease takes the note away; the sweep ends those that still have it and are missing.
func (s *Store) replaceMissing(src *source, duid []byte, e *entry) {
	if !s.judges || e.iaid == 0 { // a feed that does not know IAIDs states 0, as leasequery does: e may be of another identity association
		return
	}
	undecided := src.undecided()
	if !slices.ContainsFunc(src.statements, func(x statement) bool { return (x.lost || undecided) && x.gen != e.gen && src.stated[x.gen] > 0 }) {
		return
	}
	var missing, doubtful []move
	s.eachRecord(duid, s.hash.of(duid), order{kind: e.kind}, func(p *path) bool {
		r := p.record()
		for x := range r.all {
			if !e.replaces(r, x) {
				continue
			}
			if src.lacks(x.gen()) {
				missing = append(missing, move{p.place(), duid, x.order()})
			} else if undecided && !x.replaced() {
				doubtful = append(doubtful, move{p.place(), duid, x.order()})
			}
		}
		return true
	})
	for _, m := range doubtful {
		s.noteReplaced(m)
	}
	for _, m := range missing {
		s.finishAt(m, binding.Expired)
	}
}

// replaces reports whether a client may have got the new lease e instead of old, which is in its record r. Behind relays with different
// link-addresses, there may be two devices with one DUID, and each keeps its lease.
func (e *entry) replaces(r record, old packed) bool {
	if old.state() != binding.Active || old.source() != e.source || old.kind() != e.kind || old.iaid() != e.iaid || old.gen() == e.gen {
		return false
	}
	if old.lt() > e.lt-halfSecond || old.stamp() == e.stamp && e.stamp != 0 {
		return false
	}
	was, wasRelayed := binding.Chain(r.text(old[2])).LinkAddress()
	is, isRelayed := binding.Chain(e.chain).LinkAddress()
	return !wasRelayed || !isRelayed || was == is
}

// undecided reports whether the session whose changes are applied has yet to tell what its server has: it is in a full statement, or before
// its first one.
func (src *source) undecided() bool {
	if src.speaker == nil {
		return src.listed
	}
	return src.speaker.open
}

// lacks reports whether the leases of a generation are missing: their server had them, and may have lost them.
func (src *source) lacks(gen uint8) bool {
	of := src.of(gen)
	return of != nil && of.lost
}

// noteReplaced notes that the client of a lease in force has got another. That is no change for relays.
func (s *Store) noteReplaced(m move) {
	var p path
	if !s.locate(&p, m.place, m.duid, &m.order) {
		return
	}
	s.clients.own(&p)
	for x := range p.record().all {
		if o := x.order(); o.compare(&m.order) == 0 {
			x[0] |= packedReplaced
		}
	}
}
