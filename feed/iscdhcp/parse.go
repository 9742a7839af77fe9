package iscdhcp

import (
	"cmp"
	"encoding/binary"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// blockKinds maps the keywords of IPv6 lease blocks to the kinds of bindings.
var blockKinds = map[string]binding.Kind{"ia-na": binding.NA, "ia-ta": binding.TA, "ia-pd": binding.PD}

// ignoredStatements are the keywords of statements in the lease file that do not describe leases.
var ignoredStatements = map[string]bool{
	"server-duid": true, "failover": true, "host": true, "group": true, "class": true, "subclass": true, "key": true,
	"zone": true, "option": true,
}

// statement is one statement in dhcpd's syntax, without the body of its block.
type statement struct {
	words []token
	block bool // whether it ends with "{", so that a block follows
	close bool // whether it ends with the "}" of the enclosing block, or with the end of the record
}

func (s *statement) is(first string) bool { return len(s.words) > 0 && s.words[0].is(first) }

// recordParser reads the records of a lease file.
type recordParser struct {
	variables  map[string]Variable
	order      binary.ByteOrder // the byte order of the IAIDs in the file
	pairs      failoverStates
	subOptions definitions
	unread     unreadSubOptions
	option82   bool // whether any lease so far has option 82

	in       tokens
	leases   []lease      // the leases of the current record
	problems []*lineError // the errors in the current record
	host     *hostBlock   // nil: the record is not a host block
}

func newRecordParser(variables []Variable) *recordParser {
	p := &recordParser{variables: map[string]Variable{}, order: binary.NativeEndian, pairs: failoverStates{}, unread: unreadSubOptions{}}
	for _, v := range variables {
		p.variables[v.Name] = v
	}
	return p
}

// parse parses a record of dhcpd's lease file. The results are in p.leases and p.problems, until the next call.
func (p *recordParser) parse(r record) {
	p.in, p.leases, p.problems, p.host = tokens{text: r.text, line: r.start.line}, nil, nil, nil
	if r.err != nil {
		p.problem(&lineError{line: r.start.line, err: r.err})
		return
	}
	s, ok := p.statement()
	switch first := s.words; {
	case !ok: // already reported
	case len(first) == 0:
		if s.block || s.close {
			p.problem(&lineError{line: r.start.line, err: ErrSyntax})
		}
	case first[0].is("authoring-byte-order"):
		p.byteOrder(s)
	case s.block && len(first) == 2 && first[0].is("lease"):
		p.lease4(first[1])
	case s.block && len(first) == 4 && first[0].is("failover"):
		p.failover(first[2])
	case s.block && len(first) == 2 && first[0].is("host"):
		p.hostBlock(first[1])
	case ignoredStatements[string(first[0].keyword())]:
	case s.block && len(first) == 2 && first[0].kind == word:
		if kind, ok := blockKinds[string(first[0].keyword())]; ok {
			p.association(kind, first[1])
			return
		}
		fallthrough
	default:
		p.problem(newLineError(first[0], ErrSyntax, ""))
	}
}

func (p *recordParser) problem(e *lineError) { p.problems = append(p.problems, e) }

// statement reads the words up to the next ";", "{" or "}". If a string is not terminated, it records a problem, and ok is false.
func (p *recordParser) statement() (s statement, ok bool) {
	for {
		t, err := p.in.next()
		if err != nil {
			p.problem(&lineError{line: t.line, err: ErrString})
			return s, false
		}
		switch {
		case t.kind == end:
			s.close = true
			return s, true
		case t.kind == mark && t.text[0] == ';':
			return s, true
		case t.kind == mark && t.text[0] == '{':
			s.block = true
			return s, true
		case t.kind == mark && t.text[0] == '}':
			s.close = true
			return s, true
		default:
			s.words = append(s.words, t)
		}
	}
}

// skip skips the rest of the current block. It returns false if the block is incomplete.
func (p *recordParser) skip() bool {
	for depth := 1; depth > 0; {
		s, ok := p.statement()
		switch {
		case !ok || s.close && p.in.at == len(p.in.text) && depth > 1:
			return false
		case s.block:
			depth++
		case s.close:
			depth--
		}
	}
	return true
}

func (p *recordParser) byteOrder(s statement) {
	switch {
	case len(s.words) == 2 && s.words[1].is("little-endian"):
		p.order = binary.LittleEndian
	case len(s.words) == 2 && s.words[1].is("big-endian"):
		p.order = binary.BigEndian
	default:
		p.problem(newLineError(s.words[0], ErrSyntax, ""))
	}
}

// association parses the body of an identity association's block, with its leases.
func (p *recordParser) association(kind binding.Kind, key token) {
	iaid, duid, bad := p.client(key)
	if bad != nil {
		p.problem(bad)
		return
	}
	cltt, timed := int64(0), false
	for {
		s, ok := p.statement()
		switch {
		case !ok:
			p.leases = nil
			return
		case s.close:
			p.setTimes(key, cltt, timed)
			return
		case s.is("cltt") && len(s.words) > 1 && !s.block:
			if cltt, bad = parseTime(s.words[1:]); bad == nil && cltt == never {
				bad = newLineError(s.words[1], ErrTime, "cltt")
			}
			if bad != nil {
				p.leases = nil
				p.problem(bad)
				return
			}
			timed = true
		case s.block && len(s.words) == 2 && (s.is("iaaddr") && kind != binding.PD || s.is("iaprefix") && kind == binding.PD):
			l := lease{kind: kind, iaid: iaid, duid: duid}
			if !p.address(&l, s.words[1]) {
				return
			}
		case s.block:
			p.problem(newLineError(s.firstWord(key), ErrSyntax, ""))
			if !p.skip() {
				return
			}
		}
	}
}

// firstWord returns the first word of the statement, or t if it has no words.
func (s *statement) firstWord(t token) token {
	if len(s.words) > 0 {
		return s.words[0]
	}
	return t
}

// setTimes gives each lease of a block the block's cltt, and derives its last transaction. timed is false if the block has no cltt.
func (p *recordParser) setTimes(key token, cltt int64, timed bool) {
	written := cltt
	for i := range p.leases {
		if l := &p.leases[i]; l.status == expired && l.ends != never {
			written = max(written, l.ends+1) // dhcpd notices it a second later
		}
	}
	kept := p.leases[:0]
	for i := range p.leases {
		l := p.leases[i]
		switch {
		case timed:
			l.cltt = cltt
		case l.ends == never || l.valid == binding.Infinity:
			p.problem(newLineError(key, ErrMissing, "cltt"))
			continue
		default:
			l.cltt = l.ends - int64(l.valid)
		}
		if l.deriveTransaction(max(written, l.cltt)); l.transaction < 0 {
			p.problem(newLineError(key, ErrTime, "a lease from before 1970"))
			continue
		}
		kept = append(kept, l)
	}
	p.leases = kept
}

// client decodes the key of a block into the client's IAID and DUID.
func (p *recordParser) client(key token) (iaid uint32, duid []byte, bad *lineError) {
	var octets []byte
	if key.kind == quoted {
		var err error
		if octets, err = key.octets(); err != nil {
			return 0, nil, newLineError(key, ErrKey, "")
		}
	} else if o, ok := hexOctets(key.text); ok {
		octets = o
	}
	if len(octets) < 5 || len(octets)-4 > binding.MaxDUID {
		return 0, nil, newLineError(key, ErrKey, "")
	}
	return p.order.Uint32(octets), octets[4:], nil
}

// address parses the body of an iaaddr or iaprefix block. It returns false if the rest of the enclosing block cannot be read.
func (p *recordParser) address(l *lease, text token) bool {
	var bad *lineError
	l.prefix, bad = leasePrefix(l.kind, text)
	r := lifetimes{ends: text, life: text}
	values := scope{}
	for {
		s, ok := p.statement()
		if !ok {
			p.leases = nil
			return false
		}
		if s.close {
			break
		}
		var e *lineError
		switch {
		case s.block:
			if !p.skip() {
				p.leases = nil
				p.problem(newLineError(text, ErrTorn, ""))
				return false
			}
		case s.is("set"):
			values.take(p.variables, s.words[1:])
		default:
			e = r.take(l, s.words)
		}
		if bad == nil {
			bad = e
		}
	}
	if bad == nil {
		bad = r.missing()
	}
	if bad != nil {
		p.problem(bad)
		return true
	}
	l.name = values.name
	var err *lineError
	if l.relays, err = values.relays(text); err != nil {
		p.problem(err)
	}
	p.leases = append(p.leases, *l)
	return true
}

// lifetimes parses the binding state and the times of an address.
type lifetimes struct {
	ends, life                 token
	hasStatus, hasLife, hasEnd bool
}

func (r *lifetimes) take(l *lease, words []token) (bad *lineError) {
	switch {
	case len(words) == 3 && words[0].is("binding") && words[1].is("state"):
		var ok bool
		if l.status, ok = statuses[string(words[2].keyword())]; !ok {
			return newLineError(words[2], ErrSyntax, "binding state")
		}
		r.hasStatus = true
	case len(words) > 3 && (words[0].is("preferred-life") || words[0].is("max-life")): // dhcpd 4.1 writes no semicolon after them
		return cmp.Or(r.take(l, words[:2]), r.take(l, words[2:]))
	case len(words) == 2 && words[0].is("preferred-life"):
		l.preferred, bad = parseUint32(words[1])
	case len(words) == 2 && words[0].is("max-life"):
		l.valid, bad = parseUint32(words[1])
		r.hasLife = true
	case len(words) > 1 && words[0].is("ends"):
		l.ends, bad = parseTime(words[1:])
		r.hasEnd = true
	case len(words) > 0 && (words[0].is("binding") || words[0].is("preferred-life") || words[0].is("max-life") || words[0].is("ends")):
		return newLineError(words[0], ErrSyntax, "")
	}
	return bad
}

func (r *lifetimes) missing() *lineError {
	switch {
	case !r.hasStatus:
		return newLineError(r.ends, ErrMissing, "binding state")
	case !r.hasLife:
		return newLineError(r.life, ErrMissing, "max-life")
	case !r.hasEnd:
		return newLineError(r.ends, ErrMissing, "ends")
	}
	return nil
}

// leasePrefix parses a leased address, or a delegated prefix with its length.
func leasePrefix(kind binding.Kind, t token) (netip.Prefix, *lineError) {
	var p netip.Prefix
	var err error
	if kind == binding.PD {
		p, err = netip.ParsePrefix(string(t.text))
	} else {
		var a netip.Addr
		if a, err = netip.ParseAddr(string(t.text)); err == nil && a.Zone() == "" {
			p = netip.PrefixFrom(a, a.BitLen())
		}
	}
	if err != nil || !p.IsValid() || !usable(p.Addr()) || p.Masked() != p {
		return netip.Prefix{}, newLineError(t, ErrAddress, "")
	}
	return p, nil
}

// usable reports whether a is an IPv6 address that can be leased.
func usable(a netip.Addr) bool {
	return a.Is6() && !a.Is4In6() && !a.IsUnspecified() && !a.IsMulticast() && !a.IsLinkLocalUnicast() && !a.IsLoopback()
}
