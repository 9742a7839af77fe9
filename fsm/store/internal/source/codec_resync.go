package source

import (
	"encoding/binary"
	"fmt"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// The resyncs of the sources in a snapshot, by the sources' numbers, all numbers little endian:
//
//	resyncs      2   how many; then each, in the order of their begins:
//	  generation 1
//	  flags      1   1 links, 2 all, 4 open, 8 lost, 16 once, 32 IPv4, 64 copy, 128 lost at
//	  epoch      8
//	  memory     8
//	  began      8
//	  last       8
//	  agent          1 octet of length, then the name
//	  lost at        with flag 128 (from format level 13): 4 octets
//	  proofs         of an open one: 2 octets of how many, then each as below
//	sweep rules  2   how many, then each as below
//
// A proof is a value of the type repeats. Proofs and sweep rules have one format: generation 1, flags 1 (1 any, 2 went back, 4 existed before,
// 8 all, 16 forget, 32 merge), stamp 4, now 4. In a proof, now is the first expiry, and the flags from 8 on are 0.
const (
	resyncLinks = 1 << iota
	resyncAll
	resyncOpen
	resyncLost
	resyncOnce
	resyncIPv4
	resyncCopy
	resyncLostAt
)

const (
	proofAny = 1 << iota
	proofBack
	proofBefore
	ruleAll
	ruleForget
	ruleMerge
)

func flagsOf(set ...bool) (flags byte) {
	for i, is := range set {
		if is {
			flags |= 1 << i
		}
	}
	return flags
}

// AppendResyncs appends the resyncs and sweep rules of all sources to a snapshot.
func (s *Set) AppendResyncs(b []byte) []byte {
	for _, src := range s.All {
		b = binary.LittleEndian.AppendUint16(b, uint16(len(src.resyncs)))
		for i := range src.resyncs {
			st := &src.resyncs[i]
			b = append(b, st.gen, flagsOf(st.Links, st.All, st.Open, st.lost, st.Once, st.IPv4, st.Copy, st.lostAt != 0))
			b = binary.LittleEndian.AppendUint64(b, st.Epoch)
			b = binary.LittleEndian.AppendUint64(b, st.Memory)
			b = binary.LittleEndian.AppendUint64(b, uint64(st.began))
			b = binary.LittleEndian.AppendUint64(b, st.lastChange)
			b = append(append(b, byte(len(st.Agent))), st.Agent...)
			if st.lostAt != 0 {
				b = binary.LittleEndian.AppendUint32(b, st.lostAt)
			}
			if st.Open {
				b = appendSweepRules(b, func(gen int) sweepRule { return sweepRule{proof: st.repeated[gen], now: st.repeated[gen].firstExpiry} })
			}
		}
		b = appendSweepRules(b, func(gen int) sweepRule {
			if src.sweepRules == nil {
				return sweepRule{}
			}
			return src.sweepRules[gen]
		})
	}
	return b
}

// appendSweepRules appends one sweepRule for each generation to a snapshot, and omits zero values. It also writes resync.repeated, which has the
// same format.
func appendSweepRules(b []byte, of func(gen int) sweepRule) []byte {
	at, n := len(b), uint16(0)
	b = append(b, 0, 0)
	for gen := range 256 {
		if x := of(gen); x != (sweepRule{}) {
			n++
			b = append(b, byte(gen), flagsOf(x.proof.any, x.proof.wentBack, x.proof.existedBefore, x.all, x.forget, x.merge))
			b = binary.LittleEndian.AppendUint32(b, x.proof.stamp)
			b = binary.LittleEndian.AppendUint32(b, x.now)
		}
	}
	binary.LittleEndian.PutUint16(b[at:], n)
	return b
}

// snapshotReader reads the sources' parts of a snapshot. After a failure it returns zeros.
type snapshotReader struct {
	b      []byte
	failed bool
}

func (r *snapshotReader) take(n int) []byte {
	if n > len(r.b) {
		r.failed, r.b = true, nil
		return make([]byte, n)
	}
	out := r.b[:n]
	r.b = r.b[n:]
	return out
}

// ParseResyncs reads what AppendResyncs wrote. The error wraps record.ErrSnapshot.
func (s *Set) ParseResyncs(b []byte) error {
	r := &snapshotReader{b: b}
	for _, src := range s.All {
		used := map[uint8]bool{}
		for range binary.LittleEndian.Uint16(r.take(2)) {
			st := r.resync()
			if r.failed || used[st.gen] {
				return fmt.Errorf("%w: statements of source %q", record.ErrSnapshot, src.Name)
			}
			used[st.gen] = true
			src.resyncs = append(src.resyncs, st)
		}
		r.sweepRules(func(gen uint8, x sweepRule) {
			if src.sweepRules == nil {
				src.sweepRules = new([256]sweepRule)
			}
			src.sweepRules[gen] = x
		})
		if src.Sweeping && src.sweepRules == nil && !r.failed {
			src.sweepRules = new([256]sweepRule) // a sweep that ends nothing
		}
	}
	if r.failed || len(r.b) > 0 {
		return fmt.Errorf("%w: statements", record.ErrSnapshot)
	}
	return nil
}

func (r *snapshotReader) resync() resync {
	h := r.take(35)
	flags := h[1]
	st := resync{gen: h[0], Open: flags&resyncOpen != 0, lost: flags&resyncLost != 0,
		began: binding.Time(binary.LittleEndian.Uint64(h[18:])), lastChange: binary.LittleEndian.Uint64(h[26:]),
		Links: flags&resyncLinks != 0, All: flags&resyncAll != 0, Once: flags&resyncOnce != 0, IPv4: flags&resyncIPv4 != 0,
		Copy: flags&resyncCopy != 0, Epoch: binary.LittleEndian.Uint64(h[2:]), Memory: binary.LittleEndian.Uint64(h[10:])}
	st.Agent = string(r.take(int(h[34])))
	if flags&resyncLostAt != 0 {
		st.lostAt = binary.LittleEndian.Uint32(r.take(4))
	}
	if st.Open {
		st.repeated = new([256]repeats)
		r.sweepRules(func(gen uint8, x sweepRule) {
			st.repeated[gen] = x.proof
			st.repeated[gen].firstExpiry = x.now
		})
	}
	return st
}

func (r *snapshotReader) sweepRules(each func(gen uint8, x sweepRule)) {
	for range binary.LittleEndian.Uint16(r.take(2)) {
		b := r.take(10)
		if r.failed {
			return
		}
		p := repeats{any: b[1]&proofAny != 0, wentBack: b[1]&proofBack != 0, existedBefore: b[1]&proofBefore != 0, stamp: binary.LittleEndian.Uint32(b[2:])}
		each(b[0], sweepRule{all: b[1]&ruleAll != 0, forget: b[1]&ruleForget != 0, merge: b[1]&ruleMerge != 0,
			proof: p, now: binary.LittleEndian.Uint32(b[6:])})
	}
}
