package store

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// replaceMissing ends leases that the server may have lost, when their client gets another lease instead: e, in a newer transaction. That
// transaction may also have renewed the missing leases, and the server may report this later. So they end like expired leases: such a
// report then only has to be newer than the client's last transaction, not newer than the end.
//
// Only the end of a resync shows which leases the server lacks. Until then, the client's older leases are only marked as replaced. A report
// of such a lease that takes effect clears the mark. The sweep ends the leases that are still marked and are missing.
func (s *Store) replaceMissing(src *source, home binding.LinkID, duid []byte, e *entry) {
	if !s.judges || e.iaid == 0 { // a feeder that does not know IAIDs sends 0, as leasequery does, so e may belong to another identity association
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
			if !e.succeeds(x) || s.apart(e, home, r.text(x[2]), placeLink(p.place())) {
				continue
			}
			if src.lacks(x.gen()) {
				missing = append(missing, move{p.place(), duid, x.order()})
			} else if undecided && !src.hasListed(x.gen()) && s.outlasts(e, x) {
				doubtful = append(doubtful, move{p.place(), duid, x.order()})
			}
		}
		return true
	})
	for _, m := range doubtful {
		s.noteReplaced(m)
	}
	for _, m := range missing {
		s.endReplaced(m)
	}
}

// endReplaced ends a missing lease whose client has got another, unless a second server still has it.
func (s *Store) endReplaced(m move) {
	if old, ok := s.entryAt(m); ok && !s.withdrawClaim(m, &old, &old) {
		s.finishAt(m, binding.Expired)
	}
}

// succeeds reports whether the new lease e is of the same identity association as its client's lease old, and of a later transaction.
func (e *entry) succeeds(old packed) bool {
	if old.state() != binding.Active || old.source() != e.source || old.kind() != e.kind || old.iaid() != e.iaid || old.gen() == e.gen {
		return false
	}
	return old.lt() <= e.lt-halfSecond && (old.stamp() != e.stamp || e.stamp == 0)
}

// apart reports whether the new lease e, on the link home, may belong to another device than an old lease with the same DUID. chain and
// link are those of the old lease. This is possible if the leases have different link-addresses or, without link-addresses, different
// links. A link that was made up for a delegated prefix does not show where its client is.
func (s *Store) apart(e *entry, home binding.LinkID, chain binding.Chain, link binding.LinkID) bool {
	was, wasRelayed := chain.LinkAddress()
	if is, isRelayed := binding.Chain(e.chain).LinkAddress(); wasRelayed && isRelayed {
		return was != is
	}
	return home != link && (!e.delegated() || s.links.Configured(home) && s.links.Configured(link))
}

// outlasts reports whether the new lease e runs out later than old. If not, it may be from a restored backup although it seems to be newer:
// dnsmasq's file has only the expiry of a lease, and its agent has to guess when it was given.
func (s *Store) outlasts(e *entry, old packed) bool {
	return e.expiry()-halfSecond > old.expiry()
}

// hasListed reports whether the current session's resync listed the leases of the generation gen. A resync has several generations if other
// resyncs began meanwhile.
func (src *source) hasListed(gen uint8) bool {
	of, st := src.of(gen), src.speaker
	return of != nil && st != nil && of.Epoch == st.Epoch && of.began == st.began && of.Memory == st.Memory
}

// undecided reports whether the current session has yet to send all leases of its server: it is in a resync, or before its first one.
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

// noteReplaced marks an active lease as replaced, because its client has got another lease. Relays see no change.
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
