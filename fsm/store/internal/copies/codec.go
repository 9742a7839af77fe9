package copies

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// This is the binary encoding of the facts of one address. Snapshots contain it unchanged, so the encoding must never change. Each fact has these fields,
// with their sizes in octets:
//
//	flags      2   in the order of Fact.flags
//	source     2
//	           1   each: kind, generation, end, reason, use, conflict
//	delay      2
//	           4   each: IAID, preferred, valid, stamp, memory, session
//	times          last transaction, and the distances to it of At, Seen, EndAt, Since and Began; each a signed varint
//	texts          agent, DUID, chain, link name, options, client-id and port. Each begins with a varint n: if n is even, n/2 octets follow;
//	               otherwise it is the same as text number n/2 of the address
//
// All numbers of fixed size are little endian.
const (
	fixedOctets = 2 + 2 + 6 + 2 + 6*4
	texts       = 7
)

// ErrMalformed is returned for data that is not a valid encoding of facts.
var ErrMalformed = errors.New("malformed facts")

func (x *Fact) flags() [12]*bool {
	return [...]*bool{&x.HasPort, &x.Held, &x.Renewed, &x.Passed, &x.Unseen, &x.IsListed, &x.Replaced, &x.Shadowed, &x.Settled, &x.IsAnswer, &x.IsClaim, &x.Withheld}
}

func (x *Fact) words() [6]*uint32 {
	return [...]*uint32{&x.IAID, &x.Preferred, &x.Valid, &x.Stamp, &x.Memory, &x.Session}
}

func (x *Fact) times() [5]*Time { return [...]*Time{&x.At, &x.Seen, &x.EndAt, &x.Since, &x.Began} }

func (x *Fact) texts() [texts - 1]*[]byte {
	return [...]*[]byte{&x.DUID, &x.Chain, &x.LinkName, &x.Options, &x.ClientID, &x.Port}
}

// mostOctets returns an upper limit for the size of the encoding of x.
func (x *Fact) mostOctets() int {
	n := fixedOctets + 6*binary.MaxVarintLen64 + texts*binary.MaxVarintLen16 + len(x.Server.Agent)
	for _, text := range x.texts() {
		n += len(*text)
	}
	return n
}

// Codec writes and reads facts, and reuses its buffers.
type Codec struct {
	texts [][]byte
	agent []byte
}

// Append appends the encoding of the facts to dst.
func (c *Codec) Append(dst []byte, all Facts) []byte {
	c.texts = c.texts[:0]
	for i := range all {
		x, flags := &all[i], uint16(0)
		for bit, is := range x.flags() {
			if *is {
				flags |= 1 << bit
			}
		}
		dst = binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16(dst, flags), x.Server.Source)
		dst = append(dst, byte(x.Kind), x.Generation, byte(x.End), byte(x.Reason), byte(x.Use), byte(x.Conflict))
		dst = binary.LittleEndian.AppendUint16(dst, x.Delay)
		for _, word := range x.words() {
			dst = binary.LittleEndian.AppendUint32(dst, *word)
		}
		dst = binary.AppendVarint(dst, int64(x.LastTransaction))
		for _, t := range x.times() {
			dst = binary.AppendVarint(dst, int64(*t-x.LastTransaction))
		}
		c.agent = append(c.agent[:0], x.Server.Agent...)
		dst = c.appendText(dst, c.agent)
		for _, text := range x.texts() {
			dst = c.appendText(dst, *text)
		}
	}
	return dst
}

func (c *Codec) appendText(dst, text []byte) []byte {
	for i, known := range c.texts {
		if bytes.Equal(known, text) {
			return binary.AppendUvarint(dst, uint64(2*i+1))
		}
	}
	dst = append(binary.AppendUvarint(dst, uint64(2*len(text))), text...)
	c.texts = append(c.texts, dst[len(dst)-len(text):])
	return dst
}

// Servers finds the Server of a stored fact, by the number of its source and the name of its agent. Named returns nil if there is no such source.
type Servers interface {
	Named(source uint16, agent []byte) *Server
}

// Read decodes the facts in b, and appends them to dst. The byte slices in the facts point into b. The only error is ErrMalformed.
func (c *Codec) Read(dst Facts, b []byte, servers Servers) (Facts, error) {
	c.texts = c.texts[:0]
	for r := (reader{rest: b}); len(r.rest) > 0; {
		if len(r.rest) < fixedOctets || len(dst) == mostFacts {
			return dst, ErrMalformed
		}
		dst = append(dst, Fact{})
		x, head := &dst[len(dst)-1], r.rest
		for bit, is := range x.flags() {
			*is = binary.LittleEndian.Uint16(head)>>bit&1 != 0
		}
		x.Kind, x.Generation, x.End, x.Reason = binding.Kind(head[4]), head[5], End(head[6]), binding.State(head[7])
		x.Use, x.Conflict, x.Delay = Use(head[8]), binding.ConflictKind(head[9]), binary.LittleEndian.Uint16(head[10:])
		for i, word := range x.words() {
			*word = binary.LittleEndian.Uint32(head[12+4*i:])
		}
		r.rest = r.rest[fixedOctets:]
		x.LastTransaction = r.time()
		for _, t := range x.times() {
			*t = x.LastTransaction + r.time()
		}
		x.Server = servers.Named(binary.LittleEndian.Uint16(head[2:]), c.readText(&r))
		for _, text := range x.texts() {
			*text = c.readText(&r)
		}
		if r.failed || x.Server == nil {
			return dst[:len(dst)-1], ErrMalformed
		}
	}
	return dst, nil
}

// Validate checks that the fact x would be a valid lease of the address a. Codec.Read does not check that.
func (x *Fact) Validate(a *record.Address) error {
	p := a.Prefix()
	isAddress := p.IsValid() && p == p.Masked() && (a.Delegated || p.IsSingleIP()) && (x.Kind == binding.PD) == a.Delegated
	isInRange := isAddress && x.Kind <= binding.PD && x.Reason <= binding.Moved && x.Conflict <= binding.EndedKind
	fits := len(x.DUID) > 0 && len(x.DUID) <= binding.MaxDUID && len(x.LinkName) <= binding.MaxLinkName && len(x.Options) <= 2*binding.MaxOptions
	if !isInRange || !fits {
		return ErrMalformed
	}
	return binding.Chain(x.Chain).Validate()
}

type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) skip(n int) {
	if n <= 0 || n > len(r.rest) {
		r.rest, r.failed = nil, true
		return
	}
	r.rest = r.rest[n:]
}

func (r *reader) time() Time {
	t, n := binary.Varint(r.rest)
	r.skip(n)
	return Time(t)
}

func (c *Codec) readText(r *reader) []byte {
	code, n := binary.Uvarint(r.rest)
	r.skip(n)
	switch at := code / 2; {
	case code%2 == 1 && at < uint64(len(c.texts)):
		return c.texts[at]
	case code%2 == 0 && at <= uint64(len(r.rest)):
		c.texts, r.rest = append(c.texts, r.rest[:at:at]), r.rest[at:]
		return c.texts[len(c.texts)-1]
	}
	r.failed = true
	return nil
}
