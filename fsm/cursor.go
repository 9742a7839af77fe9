package fsm

import (
	"encoding/binary"
	"fmt"
	"net/netip"
)

// cursor decodes the octets of a log entry or snapshot. After the first failure everything it reads is zero.
type cursor struct {
	rest   []byte
	whole  int
	failed string // what could not be read
	at     int    // where
}

func newCursor(b []byte) cursor { return cursor{rest: b, whole: len(b)} }

// err is an error that wraps ErrCorrupt and says what of a log entry or snapshot could not be read and where, or nil. Octets left over are
// one, too.
func (c *cursor) err() error {
	switch {
	case c.failed != "":
		return fmt.Errorf("%w: %s at offset %d", ErrCorrupt, c.failed, c.at)
	case len(c.rest) > 0:
		return fmt.Errorf("%w: %d octets too many", ErrCorrupt, len(c.rest))
	}
	return nil
}

func (c *cursor) fail(what string) {
	if c.failed == "" {
		c.failed, c.at = what, c.whole-len(c.rest)
	}
	c.rest = nil
}

// take is the next n octets of the log entry or snapshot, which are not copied; nil after a failure.
func (c *cursor) take(n int, what string) []byte {
	if n > len(c.rest) {
		c.fail(what)
		return nil
	}
	b := c.rest[:n:n]
	c.rest = c.rest[n:]
	return b
}

func (c *cursor) octet(what string) byte {
	if len(c.rest) == 0 {
		c.fail(what)
		return 0
	}
	b := c.rest[0]
	c.rest = c.rest[1:]
	return b
}

func (c *cursor) uint32(what string) uint32 {
	if b := c.take(4, what); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (c *cursor) uint64(what string) uint64 {
	if b := c.take(8, what); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func (c *cursor) uvarint(what string) uint64 {
	v, n := binary.Uvarint(c.rest)
	if n <= 0 {
		c.fail(what)
		return 0
	}
	c.rest = c.rest[n:]
	return v
}

func (c *cursor) varint(what string) int64 {
	v := c.uvarint(what)
	return int64(v>>1) ^ -int64(v&1)
}

// octets is a string in a log entry or snapshot, after its length, which is a varint and at most limit.
func (c *cursor) octets(limit int, what string) []byte {
	n := c.uvarint(what)
	if n > uint64(limit) {
		c.fail(what)
		return nil
	}
	return c.take(int(n), what)
}

// count is the length of a list in a log entry or snapshot, of at most limit items, each at least one octet long: never more than octets
// are left.
func (c *cursor) count(limit int, what string) int {
	n := c.uvarint(what)
	if n > uint64(min(limit, len(c.rest))) {
		c.fail(what)
		return 0
	}
	return int(n)
}

// ipv4Length is added to the length of an IPv4 prefix in a log entry.
const ipv4Length = 192

// prefix is a prefix in a log entry: a length octet and as many octets of the address as it has significant ones.
func (c *cursor) prefix(what string) netip.Prefix {
	bits := int(c.octet(what))
	var a [16]byte
	switch {
	case bits <= 128:
		copy(a[:], c.take((bits+7)/8, what))
		return netip.PrefixFrom(netip.AddrFrom16(a), bits)
	case bits >= ipv4Length && bits <= ipv4Length+32:
		bits -= ipv4Length
		copy(a[:], c.take((bits+7)/8, what))
		return netip.PrefixFrom(netip.AddrFrom4([4]byte(a[:])), bits)
	}
	c.fail(what)
	return netip.Prefix{}
}

func appendPrefix(dst []byte, p netip.Prefix) []byte {
	if p.Addr().Is4() {
		a := p.Addr().As4()
		return append(append(dst, byte(ipv4Length+p.Bits())), a[:(p.Bits()+7)/8]...)
	}
	a := p.Addr().As16()
	dst = append(dst, byte(p.Bits()))
	return append(dst, a[:(p.Bits()+7)/8]...)
}

func appendText[T ~string | ~[]byte](dst []byte, s T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}
