package store

import (
	"encoding/binary"
	"fmt"

	"github.com/leasehold/leasehold/fsm/binding"
)

// The statements of the sources in a snapshot, by the sources' numbers, all numbers little endian:
//
//	statements    2   how many; then each, in the order of their begins:
//	  generation 1
//	  flags      1   1 links, 2 all, 4 open, 8 lost, 16 once, 32 IPv4, 64 copy
//	  epoch      8
//	  memory     8
//	  began      8
//	  last       8
//	  agent          1 octet of length, then the name
//	  proofs         of an open one: 2 octets of how many, then each as below
//	sentences     2   how many, then each as below
//
// A proof and a sentence are a generation 1, flags 1 (1 any, 2 back, 4 before, 8 all, 16 forget, 32 merge), stamp 4, now 4. In a proof, now and the flags from 8 on are 0.
const (
	statementLinks = 1 << iota
	statementAll
	statementOpen
	statementLost
	statementOnce
	statementIPv4
	statementCopy
)

const (
	proofAny = 1 << iota
	proofBack
	proofBefore
	sentenceAll
	sentenceForget
	sentenceMerge
)

func flagsOf(set ...bool) (flags byte) {
	for i, is := range set {
		if is {
			flags |= 1 << i
		}
	}
	return flags
}

func (s *Store) appendStatements(b []byte) []byte {
	for _, src := range s.sources {
		b = binary.LittleEndian.AppendUint16(b, uint16(len(src.statements)))
		for i := range src.statements {
			st := &src.statements[i]
			b = append(b, st.gen, flagsOf(st.Links, st.All, st.open, st.lost, st.Once, st.IPv4, st.Copy))
			b = binary.LittleEndian.AppendUint64(b, st.Epoch)
			b = binary.LittleEndian.AppendUint64(b, st.Memory)
			b = binary.LittleEndian.AppendUint64(b, uint64(st.began))
			b = binary.LittleEndian.AppendUint64(b, st.last)
			b = append(append(b, byte(len(st.Agent))), st.Agent...)
			if st.open {
				b = appendProofs(b, func(gen int) sentence { return sentence{proof: st.seen[gen]} })
			}
		}
		b = appendProofs(b, func(gen int) sentence {
			if src.sentences == nil {
				return sentence{}
			}
			return src.sentences[gen]
		})
	}
	return b
}

// appendProofs appends the proofs or sentences of a source to a snapshot. It omits generations whose value is zero.
func appendProofs(b []byte, of func(gen int) sentence) []byte {
	at, n := len(b), uint16(0)
	b = append(b, 0, 0)
	for gen := range 256 {
		if x := of(gen); x != (sentence{}) {
			n++
			b = append(b, byte(gen), flagsOf(x.proof.any, x.proof.back, x.proof.before, x.all, x.forget, x.merge))
			b = binary.LittleEndian.AppendUint32(b, x.proof.stamp)
			b = binary.LittleEndian.AppendUint32(b, x.now)
		}
	}
	binary.LittleEndian.PutUint16(b[at:], n)
	return b
}

// statementReader reads what appendStatements wrote. After a failure it gives zeros.
type statementReader struct {
	b      []byte
	failed bool
}

func (r *statementReader) take(n int) []byte {
	if n > len(r.b) {
		r.failed, r.b = true, nil
		return make([]byte, n)
	}
	out := r.b[:n]
	r.b = r.b[n:]
	return out
}

func (s *Store) parseStatements(b []byte) error {
	r := &statementReader{b: b}
	for _, src := range s.sources {
		used := map[uint8]bool{}
		for range binary.LittleEndian.Uint16(r.take(2)) {
			st := r.statement()
			if r.failed || used[st.gen] {
				return fmt.Errorf("%w: statements of source %q", ErrSnapshot, src.name)
			}
			used[st.gen] = true
			src.statements = append(src.statements, st)
		}
		r.proofs(func(gen uint8, x sentence) {
			if src.sentences == nil {
				src.sentences = new([256]sentence)
			}
			src.sentences[gen] = x
		})
		if src.sweeping && src.sentences == nil && !r.failed {
			src.sentences = new([256]sentence) // a sweep that ends nothing
		}
	}
	if r.failed || len(r.b) > 0 {
		return fmt.Errorf("%w: statements", ErrSnapshot)
	}
	return nil
}

func (r *statementReader) statement() statement {
	h := r.take(35)
	flags := h[1]
	st := statement{gen: h[0], open: flags&statementOpen != 0, lost: flags&statementLost != 0,
		began: binding.Time(binary.LittleEndian.Uint64(h[18:])), last: binary.LittleEndian.Uint64(h[26:]),
		Statement: Statement{Links: flags&statementLinks != 0, All: flags&statementAll != 0, Once: flags&statementOnce != 0, IPv4: flags&statementIPv4 != 0,
			Copy: flags&statementCopy != 0, Epoch: binary.LittleEndian.Uint64(h[2:]), Memory: binary.LittleEndian.Uint64(h[10:])}}
	st.Agent = string(r.take(int(h[34])))
	if st.open {
		st.seen = new([256]repeats)
		r.proofs(func(gen uint8, x sentence) { st.seen[gen] = x.proof })
	}
	return st
}

func (r *statementReader) proofs(each func(gen uint8, x sentence)) {
	for range binary.LittleEndian.Uint16(r.take(2)) {
		b := r.take(10)
		if r.failed {
			return
		}
		p := repeats{any: b[1]&proofAny != 0, back: b[1]&proofBack != 0, before: b[1]&proofBefore != 0, stamp: binary.LittleEndian.Uint32(b[2:])}
		each(b[0], sentence{all: b[1]&sentenceAll != 0, forget: b[1]&sentenceForget != 0, merge: b[1]&sentenceMerge != 0,
			proof: p, now: binary.LittleEndian.Uint32(b[6:])})
	}
}
