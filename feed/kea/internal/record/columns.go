package record

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// column is a column of the file that the reader uses.
type column int

const (
	// ColAddress is the column of the address, by which a header is known.
	ColAddress column = iota
	colDUID
	colValid
	colExpire
	colSubnet
	colPreferred
	colType
	colIAID
	colPrefixLen
	colForward
	colReverse
	colHostname
	colState   // since schema 3.0
	colContext // since schema 3.0
	colClientID
	columnCount

	requiredColumns = colHostname + 1 // Kea itself rejects a file with fewer columns
)

var columnNames = [columnCount]string{
	"address", "duid", "valid_lifetime", "expire", "subnet_id", "pref_lifetime", "lease_type", "iaid", "prefix_len", "fqdn_fwd", "fqdn_rev",
	"hostname", "state", "user_context", absent,
}

// columnNames4 has the column names in the lease file of the DHCPv4 server.
var columnNames4 = [columnCount]string{
	"address", "hwaddr", "valid_lifetime", "expire", "subnet_id", absent, absent, absent, absent, "fqdn_fwd", "fqdn_rev",
	"hostname", "state", "user_context", "client_id",
}

// absent is the placeholder name for a column that only the other family's server writes. No real column can have this name.
const absent = ","

// maxColumns bounds a header; Kea 3.3 writes 18.
const maxColumns = 64

// keaHeader is the header of the newest known release. Releases only add columns at the end.
const keaHeader = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state," +
	"user_context,hwtype,hwaddr_source,pool_id"

const keaHeader4 = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context,pool_id"

var keaWidths4 = []int{9, 10, 11, 12}

// KeaWidths are how many columns the releases of Kea write.
var KeaWidths = []int{12, 13, 14, 15, 17, 18}

// Columns says where a file has which column.
type Columns struct {
	Family scan.Family
	Count  int              // of the header
	At     [columnCount]int // index of each, or -1
	comma  byte             // the column separator; spreadsheets of some countries save a semicolon
	other  bool             // a spreadsheet or an editor has saved the file, so fields may have quotes or spaces around them
	kea    bool             // the columns are in Kea's order, so lines from another Kea release may have more or fewer columns than the header
}

// allows reports whether a line may have n columns. Kea appends to the file of another release if it cannot rotate that file.
func (c *Columns) allows(n int) bool {
	if c.Family == scan.IPv4 {
		return n == c.Count || c.kea && slices.Contains(keaWidths4, n)
	}
	return n == c.Count || c.kea && slices.Contains(KeaWidths, n)
}

// ParseHeader parses the line with the names of the columns. They may be in any order, and unknown ones are ignored. The error wraps ErrHeader.
func ParseHeader(line []byte) (Columns, error) {
	c, first := Columns{comma: ',', Family: scan.IPv6}, line
	for i := range c.At {
		c.At[i] = -1
	}
	if bytes.HasPrefix(line, []byte("\x1f\x8b")) {
		return c, fmt.Errorf("%w: it is compressed by gzip (unpack it, or pipe it from zcat and read /dev/stdin)", scan.ErrHeader)
	}
	if !bytes.HasPrefix(line, []byte(columnNames[0]+",")) || bytes.ContainsAny(line, "'\" \t") {
		line = c.normalize(line)
	}
	header, wanted := keaHeader, &columnNames
	if bytes.Contains(line, []byte("client_id")) && !bytes.Contains(line, []byte("duid")) {
		c.Family, header, wanted = scan.IPv4, keaHeader4, &columnNames4
	}
	if whole := []byte(header); len(line) < len(whole) && bytes.HasPrefix(whole, line) && whole[len(line)] == ',' {
		line, c.Count = whole, bytes.Count(line, []byte{','})+1 // lines that are longer have the columns that come next
	}
	c.kea = bytes.HasPrefix(line, []byte(header))
	names := bytes.Split(line, []byte{','})
	if len(names) > maxColumns {
		return c, fmt.Errorf("%w: %d columns, at most %d are supported", scan.ErrHeader, len(names), maxColumns)
	}
	c.Count = cmp.Or(c.Count, len(names))
	for i, name := range names {
		known := slices.Index(wanted[:], string(name))
		if known < 0 {
			continue
		}
		if c.At[known] >= 0 {
			return c, fmt.Errorf("%w: column %s occurs twice", scan.ErrHeader, name)
		}
		c.At[known] = i
	}
	for i := range requiredColumns {
		if wanted[i] != absent && (c.At[i] < 0 || c.At[i] >= c.Count) {
			return c, fmt.Errorf("%w: its first line, %s, has no column %q. %s", scan.ErrHeader, quoteStart(first), wanted[i], rightFile)
		}
	}
	return c, nil
}

// normalize converts a header that a spreadsheet or an editor has saved to the form that Kea writes.
func (c *Columns) normalize(line []byte) []byte {
	for _, comma := range []byte{';', '\t', '|'} {
		if bytes.IndexByte(line, ',') < 0 && bytes.IndexByte(line, comma) > 0 {
			c.comma = comma
		}
	}
	names := bytes.Split(line, []byte{c.comma})
	for i, name := range names {
		names[i] = bytes.ReplaceAll(bytes.ToLower(bytes.Trim(name, "'\" \t")), []byte{' '}, []byte{'_'})
	}
	normalized := bytes.Join(names, []byte{','})
	c.other = !bytes.Equal(line, normalized)
	return normalized
}

// quoteStart quotes the start of a line, for an error.
func quoteStart(line []byte) string {
	const most = 60 // the maximum number of octets to quote
	if len(line) > most {
		return fmt.Sprintf("%q…", line[:most])
	}
	return fmt.Sprintf("%q", line)
}

// rightFile is advice for an operator who has named another file.
const rightFile = "Kea's configuration has the path of the right file: lease-database > name"

// otherServer is the error for a lease file of the wrong address family; its value is the file's family. It wraps ErrHeader.
type otherServer scan.Family

func (o otherServer) Error() string {
	is := scan.Family(o)
	return is.Spell("this is the lease file of Kea's DHCPv6 server, ") + is.Other().Spell("but the source is IPv6: its server writes kea-leases6.csv")
}

func (otherServer) Unwrap() error { return scan.ErrHeader }

// FindHeader reads the header of the named lease file. It returns no columns and no error if Kea has created the file and not yet written it.
func FindHeader(l *scan.Lines, file string) (Columns, error) {
	const maxTitle = 10 // how many lines may come before the header; a person or a spreadsheet may add a title, blank lines or "sep=;"
	var wrong error     // the error of the first damaged header, or else of the first line
	for isHeader := false; l.Number <= maxTitle && !isHeader; {
		line, err := l.Next()
		if errors.Is(err, io.EOF) || errors.Is(err, scan.ErrTorn) {
			break
		}
		if err != nil && !errors.Is(err, scan.ErrTooLong) {
			return Columns{}, fmt.Errorf("read lease file %s: %w", file, err)
		}
		if err == nil {
			var columns Columns
			if columns, err = ParseHeader(line); err == nil {
				return columns, nil
			}
			isHeader = columns.At[ColAddress] >= 0
		}
		if wrong == nil || isHeader {
			wrong = &scan.LineError{File: file, Line: l.Number, Err: err}
		}
	}
	if wrong != nil {
		l.Reset(nil, scan.Position{}) // the next attempt starts at the first line again
	}
	return Columns{}, wrong
}

// split splits a line at its commas. Kea quotes nothing, and escapes the commas in its texts. A spreadsheet quotes a field that has quotes in it.
func (p *Parser) split(line []byte) error {
	if p.Columns.other {
		return p.splitOther(line)
	}
	n := 0
	for rest, more := line, true; more; n++ {
		if n == len(p.fields) {
			return &scan.FieldError{Err: fmt.Errorf("%w: %d, want %d", scan.ErrColumns, n+1+bytes.Count(rest, []byte{','}), p.Columns.Count)}
		}
		var field []byte
		field, rest, more = bytes.Cut(rest, []byte{','})
		if len(field) > 0 && (field[0] == '"' || field[0] == '\'') {
			return p.splitOther(line)
		}
		p.fields[n] = field
	}
	if !p.Columns.allows(n) {
		return &scan.FieldError{Err: fmt.Errorf("%w: %d, want %d", scan.ErrColumns, n, p.Columns.Count)}
	}
	p.Width = n
	return nil
}

// splitOther splits a line into its fields, for a lease file that a spreadsheet or an editor has saved.
func (p *Parser) splitOther(line []byte) error {
	comma := p.Columns.comma
	single := bytes.Contains(line, []byte{comma, '\''}) && !bytes.Contains(line, []byte{comma, '"'})
	if single {
		line = swapQuotes(line)
	}
	r := csv.NewReader(bytes.NewReader(line))
	r.Comma, r.LazyQuotes, r.FieldsPerRecord = rune(comma), true, -1
	fields, err := r.Read()
	if err != nil || !p.Columns.allows(len(fields)) {
		return &scan.FieldError{Err: fmt.Errorf("%w: %d, want %d", scan.ErrColumns, len(fields), p.Columns.Count)}
	}
	for i, field := range fields {
		p.fields[i] = []byte(strings.TrimSpace(field))
		if single {
			p.fields[i] = swapQuotes(p.fields[i])
		}
	}
	p.Width = len(fields)
	return nil
}

// swapQuotes swaps single and double quotes, because package csv knows only double ones.
func swapQuotes(text []byte) []byte {
	out := bytes.Clone(text)
	for i, c := range out {
		switch c {
		case '"':
			out[i] = '\''
		case '\'':
			out[i] = '"'
		}
	}
	return out
}
