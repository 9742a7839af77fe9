package link

import (
	"encoding/binary"
	"fmt"
	"net/netip"
)

// reader takes a table's octets apart. After the first error everything it reads is zero.
type reader struct {
	rest  []byte
	whole int
	err   error
}

func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: offset %d: %s", ErrCorrupt, r.whole-len(r.rest), fmt.Sprintf(format, args...))
	}
	r.rest = nil
}

// take is the next n octets of the table of links that is being read; nil after an error.
func (r *reader) take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.fail("%d octets of %d", len(r.rest), n)
	}
	if r.err != nil {
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) octet() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) addr() netip.Addr {
	if b := r.take(16); b != nil {
		return netip.AddrFrom16([16]byte(b)).Unmap()
	}
	return netip.IPv6Unspecified()
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.fail("bad number")
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// count is the length of a list in the table of links that is being read, whose items have at least size octets: no more than there are
// octets left for.
func (r *reader) count(size int) int {
	n := r.uvarint()
	if n > uint64(len(r.rest)/size) {
		r.fail("a list of %d in %d octets", n, len(r.rest))
		return 0
	}
	return int(n)
}

func (r *reader) text() string { return string(r.take(r.uvarint())) }
