package cli

import (
	"encoding/csv"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
)

// CSV writes rows that may contain untrusted text, for a spreadsheet (RFC 4180, but with Unix line ends).
type CSV struct {
	w     *csv.Writer
	cells []string
}

// NewCSV returns a writer of rows. Call Flush after the last one.
func NewCSV(w io.Writer) *CSV { return &CSV{w: csv.NewWriter(w)} }

// Write writes a row. Each cell goes through terminal.Text. A cell that a spreadsheet would run as a formula gets a leading apostrophe.
func (c *CSV) Write(row ...string) error {
	c.cells = c.cells[:0]
	for _, cell := range row {
		parts := strings.Split(terminal.Text(cell), ";") // in many countries a spreadsheet begins a new cell there
		for i, part := range parts {
			first, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(part, func(r rune) bool { return unicode.IsSpace(r) || r == '"' }))
			if strings.ContainsRune("=+-@＝＋－＠", first) {
				parts[i] = "'" + part
			}
		}
		c.cells = append(c.cells, strings.Join(parts, ";"))
	}
	return c.w.Write(c.cells)
}

// Flush writes what is still in the buffer.
func (c *CSV) Flush() error {
	c.w.Flush()
	return c.w.Error()
}
