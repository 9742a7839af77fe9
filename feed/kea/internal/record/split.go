package record

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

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

// splitOther cuts a line of a lease file that a spreadsheet or an editor has saved again.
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
