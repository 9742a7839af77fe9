package record

import (
	"bytes"
	"encoding/binary"
	"math"
	"net/netip"
	"strconv"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// TableParser turns the rows of Kea's SQL table lease6 or lease4 into Rows. The columns have the same names as in the lease file. Values are
// text, as SELECT prints them, with octets in hex and times in UTC; nil is NULL.
type TableParser struct {
	parser Parser
	// Names has the columns that a row must have, in their order. The first is the address.
	Names []string
	// Fraction means that the expiry of the newest row has a fraction of a second. Kea writes none.
	Fraction bool

	address, expire []byte // the buffers for converted values
}

// NewTableParser returns the parser for the lease table of a family.
func NewTableParser(family scan.Family) *TableParser {
	p, names := &TableParser{parser: Parser{Columns: Columns{Family: family}, plain: true}}, &columnNames
	if family == scan.IPv4 {
		names = &columnNames4
	}
	for c, name := range names {
		if p.parser.Columns.At[c] = -1; name != absent {
			p.parser.Columns.At[c], p.Names = len(p.Names), append(p.Names, name)
		}
	}
	p.parser.Width = len(p.Names)
	return p
}

var zero, one = []byte("0"), []byte("1")

// Parse parses the values of one row. The result is valid until the next call. The error is a *scan.FieldError.
func (p *TableParser) Parse(values [][]byte) (*Row, error) {
	fields, at := p.parser.fields[:copy(p.parser.fields[:], values)], &p.parser.Columns.At
	fields[at[ColAddress]], fields[at[colExpire]] = p.convertAddress(fields[at[ColAddress]]), p.convertTime(fields[at[colExpire]])
	for _, c := range [...]column{colForward, colReverse} {
		flag := fields[at[c]]
		if fields[at[c]] = one; len(flag) == 0 || flag[0] == 'f' || flag[0] == '0' {
			fields[at[c]] = zero
		}
	}
	return &p.parser.Row, p.parser.parseFields()
}

// ParseAddress parses the value of the column address.
func (p *TableParser) ParseAddress(value []byte) (netip.Addr, bool) {
	return p.parser.Columns.Family.ParseAddr(p.convertAddress(value))
}

// ParseUnread returns what can be read of a row for which Parse has just failed. It is empty if the row has no address: Kea cannot have leased that.
func (p *TableParser) ParseUnread() (u Unread) {
	field := p.parser.field
	u.add(p.parser.Columns.Family, field(ColAddress), field(colPrefixLen), endOf(field(colValid), field(colExpire), false))
	delete(u, netip.Prefix{})
	return u
}

// convertAddress returns an address as the lease file has it. The table lease4 has a number, and PostgreSQL's type inet may have a length.
func (p *TableParser) convertAddress(value []byte) []byte {
	if n, ok := scan.ParseUint(value, math.MaxUint32); ok && p.parser.Columns.Family == scan.IPv4 {
		var a [4]byte
		binary.BigEndian.PutUint32(a[:], uint32(n))
		p.address = netip.AddrFrom4(a).AppendTo(p.address[:0])
		return p.address
	}
	value, _, _ = bytes.Cut(value, []byte{'/'})
	return value
}

// convertTime returns a time as seconds since 1970. It returns any other value unchanged, for the error message.
func (p *TableParser) convertTime(value []byte) []byte {
	t, err := time.Parse(time.DateTime, string(bytes.TrimSuffix(value, []byte("+00"))))
	if p.Fraction = t.Nanosecond() != 0; err != nil {
		return value
	}
	p.expire = strconv.AppendInt(p.expire[:0], t.Unix(), 10)
	return p.expire
}
