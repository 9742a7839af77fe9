package source

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// This is the snapshot format of the type completeness, for all sources. Each row names a field and gives its size in octets. For flags, the value and the
// meaning of each bit follow. All numbers are little endian. A text is 2 octets of length, then the octets.
//
//	grace         8   milliseconds
//	reselected    8   see store.View.Reselected
//	sources           each, by number:
//	  flags       1   1 resynced, 2 pushed, 4 partner gone, 8 walking, 16 the suspicion has a stamp, 32 it is older, 64 went back,
//	                  128 the suspected agent had just looked
//	  complete    8
//	  lost at     8
//	  suspicion       until 8, after 8, began 8, stamp 4
//	  overdue         oldest 8, then the walk's position as that of a sweep
//	  agents      1   how many; then each, by name:
//	    name          text
//	    flags     1   1 runs, 2 linked, 4 polls, 8 renamed
//	    partner   1
//	    complete  8
//	    left out  2   how many; then each as a text: the address and 1 octet of length
//	contests      2   how many; then each: address 4, source 2, until 8, noted 8, agent, DUID and options as texts
//
// From format level 11 on there follow:
//
//	patrol            next 8, then its position as that of a sweep
//	sources           each: since when its partner is gone 8, proven 8, seen 8, flags 1: 1 interrupted, 2 told,
//	                  4 the time at which its grace time began anew follows, 8,
//	                  8 (from format level 15 on) the time at which it was last watched follows, 8; then its agents
//	  agents          each: host as text, database 8, contact 8, maintenance 8, returned 8, untracked 16, flags 1: 1 needs a resync, 2 had updates,
//	                  4 the time at which it lost contact follows, 8,
//	                  8 the memory with which it is a witness follows, 8,
//	                  16 the time since which it has had its memory follows, 8,
//	                  128 (from format level 15 on) the epoch in which its lease file was unwritten follows, 8
//	contests          each: flags 1: 1 stale, 2 the time of its deletion follows, 8
//
// If a source is awaited, there follow:
//
//	sources           each: awaited since 8

func appendText(b, text []byte) []byte {
	return append(binary.LittleEndian.AppendUint16(b, uint16(len(text))), text...)
}

func appendTime(b []byte, t binding.Time) []byte {
	return binary.LittleEndian.AppendUint64(b, uint64(t))
}

// AppendCompleteness appends the proofs and contests to a snapshot. The two other arguments are state of the rules that is stored among them.
func (v *View) AppendCompleteness(b []byte, reselected binding.Time, patrol *Patrol) []byte {
	b = appendTime(appendTime(b, v.Grace), reselected)
	for i := range v.sources {
		c := &v.sources[i].Proof
		b = append(b, flagsOf(c.resynced, c.Pushed, c.partnerGone, c.Overdue.Walking, c.suspicion.kept.any, c.suspicion.older, c.wentBack, c.suspicion.justLooked))
		b = appendTime(appendTime(b, c.complete), c.lostAt)
		b = binary.LittleEndian.AppendUint32(appendTime(appendTime(appendTime(b, c.suspicion.until), c.suspicion.after), c.suspicion.began), c.suspicion.kept.stamp)
		b = append(record.AppendKey(appendTime(b, c.Overdue.Oldest), &c.Overdue.At), byte(len(c.agents)))
		for _, a := range c.agents {
			b = append(appendText(b, []byte(a.Agent)), flagsOf(a.Runs, a.linked, a.Polls, a.renamed), byte(a.Partner))
			b = binary.LittleEndian.AppendUint16(appendTime(b, a.Complete), uint16(len(a.LeftOut)))
			for _, p := range a.LeftOut {
				b = appendText(b, append(p.Addr().AsSlice(), byte(p.Bits())))
			}
		}
	}
	b = binary.LittleEndian.AppendUint16(b, uint16(len(v.contests.list)))
	for _, x := range v.contests.list {
		b = appendTime(binary.LittleEndian.AppendUint16(append(b, x.address[:]...), x.source), x.until)
		b = appendText(appendTime(b, x.noted), []byte(x.agent))
		b = appendText(appendText(b, x.duid), x.options)
	}
	b = v.appendPairs(b, patrol)
	if slices.ContainsFunc(v.sources, func(src Source) bool { return src.Proof.awaitedSince != 0 }) {
		for i := range v.sources {
			b = appendTime(b, v.sources[i].Proof.awaitedSince)
		}
	}
	return b
}

func (v *View) appendPairs(b []byte, patrol *Patrol) []byte {
	b = record.AppendKey(appendTime(b, patrol.Next), &patrol.At)
	for i := range v.sources {
		c, graceBegan, watchedAt := &v.sources[i].Coverage, v.sources[i].Proof.graceBegan, v.sources[i].Proof.watchedAt
		b = append(appendTime(appendTime(appendTime(b, v.sources[i].Proof.goneSince), c.Proven), c.Seen), flagsOf(c.Interrupted, c.told, graceBegan != 0, watchedAt != 0))
		if graceBegan != 0 {
			b = appendTime(b, graceBegan)
		}
		if watchedAt != 0 {
			b = appendTime(b, watchedAt)
		}
		for _, a := range v.sources[i].Proof.agents {
			b = binary.LittleEndian.AppendUint64(appendText(b, []byte(a.host)), a.Database)
			b = appendTime(appendTime(appendTime(b, a.Contact), a.maintenance), a.Returned)
			b = appendTime(appendTime(b, a.untracked.since), a.untracked.until)
			b = append(b, flagsOf(a.needsResync, a.hadUpdates, a.contactLost != 0, a.witnessOf != 0, a.dataSince != 0, a.wentBack, a.copiedUntil != 0, a.unwrittenIn != 0))
			if a.contactLost != 0 {
				b = appendTime(b, a.contactLost)
			}
			if a.witnessOf != 0 {
				b = binary.LittleEndian.AppendUint64(b, a.witnessOf)
			}
			if a.dataSince != 0 {
				b = appendTime(b, a.dataSince)
			}
			if a.copiedUntil != 0 {
				b = appendTime(b, a.copiedUntil)
			}
			if a.unwrittenIn != 0 {
				b = binary.LittleEndian.AppendUint64(b, a.unwrittenIn)
			}
		}
	}
	for _, x := range v.contests.list {
		b = append(b, flagsOf(x.stale, x.deleted != 0, x.granted != 0))
		if x.deleted != 0 {
			b = appendTime(b, x.deleted)
		}
		if x.granted != 0 {
			b = appendTime(b, x.granted)
		}
	}
	return b
}

func (s *Set) parsePairs(r *snapshotReader, patrol *Patrol) {
	patrol.Next, patrol.At = r.time(), r.key()
	for _, src := range s.All {
		src.Proof.goneSince, src.Coverage.Proven, src.Coverage.Seen = r.time(), r.time(), r.time()
		var hasNewGrace, wasWatched bool
		r.flags(&src.Coverage.Interrupted, &src.Coverage.told, &hasNewGrace, &wasWatched)
		if hasNewGrace {
			src.Proof.graceBegan = r.time()
		}
		if wasWatched {
			src.Proof.watchedAt = r.time()
		}
		for i := range src.Proof.agents {
			a := &src.Proof.agents[i]
			a.host, a.Database = string(r.text()), binary.LittleEndian.Uint64(r.take(8))
			a.Contact, a.maintenance, a.Returned, a.untracked = r.time(), r.time(), r.time(), untracked{r.time(), r.time()}
			var hasLostContact, isWitness, hasDatedData, hasCopied, isUnwritten bool
			r.flags(&a.needsResync, &a.hadUpdates, &hasLostContact, &isWitness, &hasDatedData, &a.wentBack, &hasCopied, &isUnwritten)
			if hasLostContact {
				a.contactLost = r.time()
			}
			if isWitness {
				a.witnessOf = binary.LittleEndian.Uint64(r.take(8))
			}
			if hasDatedData {
				a.dataSince = r.time()
			}
			if hasCopied {
				a.copiedUntil = r.time()
			}
			if isUnwritten {
				a.unwrittenIn = binary.LittleEndian.Uint64(r.take(8))
			}
		}
	}
	for i := range s.contests.list {
		x := &s.contests.list[i]
		var isDeleted, hasGrant bool
		if r.flags(&x.stale, &isDeleted, &hasGrant); isDeleted {
			x.deleted = r.time()
		}
		if hasGrant {
			x.granted = r.time()
		}
	}
}

func (r *snapshotReader) key() record.EntryKey {
	at := record.ReadKey(r.take(34))
	at.DUID = slices.Clone(r.take(int(r.take(1)[0])))
	return at
}

func (r *snapshotReader) u16() uint16 { return binary.LittleEndian.Uint16(r.take(2)) }

func (r *snapshotReader) time() binding.Time {
	return binding.Time(binary.LittleEndian.Uint64(r.take(8)))
}

func (r *snapshotReader) text() []byte { return slices.Clone(r.take(int(r.u16()))) }

// flags reads an octet that flagsOf has made.
func (r *snapshotReader) flags(set ...*bool) {
	flags := r.take(1)[0]
	for i, is := range set {
		*is = flags&(1<<i) != 0
	}
}

// ParseCompleteness reads what View.AppendCompleteness wrote. The error wraps record.ErrSnapshot.
func (s *Set) ParseCompleteness(b []byte, reselected *binding.Time, patrol *Patrol) error {
	r := &snapshotReader{b: b}
	s.Grace, *reselected = r.time(), r.time()
	for _, src := range s.All {
		c := &src.Proof
		r.flags(&c.resynced, &c.Pushed, &c.partnerGone, &c.Overdue.Walking, &c.suspicion.kept.any, &c.suspicion.older, &c.wentBack, &c.suspicion.justLooked)
		c.complete, c.lostAt, c.suspicion.until, c.suspicion.after, c.suspicion.began = r.time(), r.time(), r.time(), r.time(), r.time()
		c.suspicion.kept.stamp = binary.LittleEndian.Uint32(r.take(4))
		c.Overdue.Oldest, c.Overdue.At = r.time(), r.key()
		for n := r.take(1)[0]; n > 0 && !r.failed; n-- {
			c.agents = append(c.agents, r.agent())
		}
		r.failed = r.failed || len(c.agents) > record.MaxAgents
	}
	for n := r.u16(); n > 0 && !r.failed; n-- {
		x := contest{address: [4]byte(r.take(4)), source: r.u16(), until: r.time(), noted: r.time(), agent: string(r.text()), duid: r.text(), options: r.text()}
		r.failed = r.failed || x.source == 0 || int(x.source) > len(s.All)
		s.contests.list = append(s.contests.list, x)
	}
	if len(r.b) > 0 {
		s.parsePairs(r, patrol)
	}
	if len(r.b) > 0 {
		for _, src := range s.All {
			src.Proof.awaitedSince = r.time()
		}
	}
	if r.failed || len(r.b) > 0 || s.Grace < 0 || s.Grace > binding.Time(EndlessGrace.Milliseconds()) {
		return fmt.Errorf("%w: completeness of the sources", record.ErrSnapshot)
	}
	return nil
}

func (r *snapshotReader) agent() (a Agent) {
	a.Agent = string(r.text())
	r.flags(&a.Runs, &a.linked, &a.Polls, &a.renamed)
	a.Partner, a.Complete = proof.Partner(r.take(1)[0]), r.time()
	for n := r.u16(); n > 0 && !r.failed; n-- {
		var p netip.Prefix
		r.failed = p.UnmarshalBinary(r.text()) != nil || !p.IsValid() || r.failed
		a.LeftOut = append(a.LeftOut, p)
	}
	return a
}
