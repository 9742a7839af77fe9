package ui

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
)

// cell is a piece of text on a page, with its style. Make one with the functions below, which make untrusted text safe to show.
type cell struct {
	Text    string
	Href    string
	Class   string // id, number or dim
	State   string
	Bar     string // how much of a bar is full, in percent; empty: no bar
	Tone    string // the state whose colour the bar has
	Stacked bool   // each part of the text has its own line
	value   any    // the value for JSON and CSV; if nil, Text is used
}

func text(s string) cell       { return cell{Text: terminal.Text(s)} }
func dim(s string) cell        { return cell{Text: terminal.Text(s), Class: "dim"} }
func ident(s string) cell      { return cell{Text: terminal.Text(s), Class: "id"} }
func link(s, href string) cell { return text(s).withLink(href) }

// partSeparator separates the parts of a stacked text.
const partSeparator = " · "

func stacked(parts ...string) cell {
	return cell{Text: terminal.Text(strings.Join(parts, partSeparator)), Stacked: true}
}

// idents returns a cell with each identifier on its own line. In JSON, the identifiers are joined with spaces.
func idents(list []string) cell {
	c := stacked(list...)
	c.Class, c.value = "id", terminal.Text(strings.Join(list, " "))
	return c
}

func count(n uint64) cell { return cell{Text: formatNumber(n), Class: "number", value: n} }

// bar returns a cell with the text s and a bar. share, from 0 to 1, is how full the bar is.
func bar(share float64, s string) cell {
	return cell{Text: s, Class: "number", Bar: fmt.Sprintf("%.0f", 100*min(max(share, 0), 1))}
}

func percent(share float64) cell { return bar(share, fmt.Sprintf("%d %%", int(100*share))) }

func (c cell) withLink(href string) cell {
	c.Href = href
	return c
}

func (c cell) withState(state string) cell {
	c.State = state
	return c
}

// maxWordLength is how many characters a word may have and still fit beside its label on a phone.
const maxWordLength = 28

// Long reports whether the text has a word that would push other columns off the screen.
func (c cell) Long() bool {
	return slices.ContainsFunc(strings.Fields(c.Text), func(word string) bool { return len(word) > maxWordLength })
}

// Lines returns the parts of the text that each begin a line.
func (c cell) Lines() (out []cell) {
	if !c.Stacked {
		return []cell{c}
	}
	for part := range strings.SplitSeq(c.Text, partSeparator) {
		out = append(out, cell{Text: part, Class: c.Class})
	}
	return out
}

// Pieces splits the text where a line may break. A long identifier may break between its octets.
func (c cell) Pieces() []string {
	if c.Long() {
		return strings.SplitAfter(c.Text, ":")
	}
	return []string{c.Text}
}

// MarshalJSON writes the cell's value; with its state, if it has one.
func (c cell) MarshalJSON() ([]byte, error) {
	if c.State != "" {
		return json.Marshal(map[string]string{"text": c.Text, "state": c.State})
	}
	return json.Marshal(cmp.Or(c.value, any(c.Text)))
}

// table is a list with columns.
type table struct {
	Title  string
	Remark cell // beside the title
	Head   []string
	Rows   [][]cell
	Empty  string // shown if there are no rows
	Below  string
	Notes  []string // further lines of text below the table
	Pager  *pager   // set only for the page's main list, which has a filter and can be exported
	Plain  bool     // the row with the column heads is hidden, except from screen readers

	labels map[string]string // replaces some column heads on screen; Head itself must not change, because it gives the keys of JSON and CSV
}

func (t *table) add(row ...cell) { t.Rows = append(t.Rows, row) }

// Label returns the head of a column for people. A column without any text has none, and is not shown.
func (t *table) Label(column int) string {
	if !slices.ContainsFunc(t.Rows, func(row []cell) bool { return row[column].Text != "" }) {
		return ""
	}
	if label, ok := t.labels[t.Head[column]]; ok {
		return label
	}
	return t.Head[column]
}

// Numeric reports whether a column is aligned to the right.
func (t *table) Numeric(column int) bool {
	return slices.ContainsFunc(t.Rows, func(row []cell) bool { return row[column].Class == "number" })
}

// columnKey returns the name of a column in JSON and CSV.
func columnKey(head string) string {
	return strings.NewReplacer(" ", "_", "-", "_").Replace(strings.ToLower(head))
}

// MarshalJSON writes each row as an object.
func (t *table) MarshalJSON() ([]byte, error) {
	rows := make([]map[string]cell, len(t.Rows))
	for i, row := range t.Rows {
		rows[i] = map[string]cell{}
		for column, c := range row {
			rows[i][columnKey(t.Head[column])] = c
		}
	}
	return json.Marshal(map[string]any{"title": t.Title, "rows": rows})
}

func (t *table) writeCSV(w io.Writer) error {
	out, line := cli.NewCSV(w), make([]string, len(t.Head))
	for i, head := range t.Head {
		line[i] = columnKey(head)
	}
	err := out.Write(line...)
	for _, row := range t.Rows {
		for i, c := range row {
			line[i] = fmt.Sprint(cmp.Or(c.value, any(c.Text)))
		}
		err = cmp.Or(err, out.Write(line...))
	}
	return cmp.Or(err, out.Flush())
}

// pageRows is how many rows of a list one page shows. The JSON and CSV formats include all rows.
const pageRows = 100

// pager says which rows of a list are shown.
type pager struct {
	Filter, Shown, Previous, Next string
	Subject                       url.Values // the other parameters of the page, which the form of the filter must keep
}

// addList adds t as the page's main list. It applies the request's filter, and keeps only the rows for the requested page number.
func (p *page) addList(r *request, t *table) {
	filter, all := strings.ToLower(strings.TrimSpace(r.query.Get("filter"))), len(t.Rows)
	t.Rows = slices.DeleteFunc(t.Rows, func(row []cell) bool {
		return !slices.ContainsFunc(row, func(c cell) bool { return strings.Contains(strings.ToLower(c.Text), filter) })
	})
	if p.export = t; len(t.Rows) < all {
		t.Empty = "No row has this text."
	}
	p.Tables, p.Actions = append(p.Tables, t), append(p.Actions, link("Export CSV", r.href("format", "csv")))
	if r.format() == "csv" || r.format() == "json" || all == 0 {
		return
	}
	at, _ := strconv.Atoi(r.query.Get("page"))
	at = min(max(at, 1), max(len(t.Rows)-1, 0)/pageRows+1)
	from, to := (at-1)*pageRows, min(at*pageRows, len(t.Rows))
	t.Pager = &pager{Subject: r.subject(), Filter: r.query.Get("filter"), Shown: fmt.Sprintf("%s to %s of %s", formatNumber(min(from+1, to)), formatNumber(to), formatNumber(len(t.Rows)))}
	t.Pager.Subject.Del("filter")
	if at > 1 {
		t.Pager.Previous = r.href("page", strconv.Itoa(at-1))
	}
	if to < len(t.Rows) {
		t.Pager.Next = r.href("page", strconv.Itoa(at+1))
	}
	t.Rows = t.Rows[from:to]
}

// sortWorstFirst sorts rows by the state of their first cell. Rows with the same state keep their order.
func sortWorstFirst(rows [][]cell) {
	rank := func(row []cell) int {
		return slices.Index([]string{good, "", note, unknown, warning, critical}, row[0].State)
	}
	slices.SortStableFunc(rows, func(a, b []cell) int { return rank(b) - rank(a) })
}
