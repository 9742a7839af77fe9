package history

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
)

// printer prints answers as text, JSON or CSV.
type printer struct {
	json, csv  bool
	w          *bufio.Writer
	table      *cli.CSV
	printedAny bool
}

func (p *printer) begin(w io.Writer) {
	p.w = bufio.NewWriter(w)
	p.table = cli.NewCSV(p.w)
}

func (p *printer) flush() error { return cmp.Or(p.table.Flush(), p.w.Flush()) }

func (p *printer) print(o *archive.AnswerObject) error {
	defer func() { p.printedAny = true }()
	at := ""
	if o.At != 0 {
		at = archive.FormatTime(o.At)
	}
	switch {
	case p.json:
		return cli.PrintJSON(p.w, o)
	case p.csv:
		return p.printRows(o, at)
	case p.printedAny:
		fmt.Fprintln(p.w)
	}
	terminal.Fprintf(p.w, "%s: %s\n\n", strings.TrimSuffix(o.Asked+" at "+at, " at "), o.Summary())
	for _, h := range slices.Concat(o.Holders, o.Near) {
		terminal.Fprintf(p.w, "%s from %s to %s (%s)\n", h.Address+h.Prefix, archive.FormatTime(h.From), archive.FormatTime(h.Until), cmp.Or(h.Reason, "not ended"))
		for _, f := range h.Fields() {
			if f[1] != "" {
				terminal.Fprintf(p.w, "  %-14s %s\n", f[0], f[1])
			}
		}
		fmt.Fprintln(p.w)
	}
	for _, remark := range o.Remarks() {
		terminal.Fprintf(p.w, "%s\n", remark)
	}
	return nil
}

// printRows prints a CSV row for each holder. If there is no holder, it prints one row with empty lease columns.
func (p *printer) printRows(o *archive.AnswerObject, at string) (err error) {
	write := func(l clientinfo.EventLease, part int, last string, row ...string) {
		for _, f := range l.Fields() {
			row = append(row, f[part])
		}
		err = cmp.Or(err, p.table.Write(append(row, last)...))
	}
	if !p.printedAny {
		write(clientinfo.EventLease{}, 0, "remarks", "asked", "at", "verdict", "uncertain", "lease", "from", "until", "end")
	}
	remarks, uncertain, holders := strings.Join(o.Remarks(), " "), cli.YesNo(o.Uncertain), slices.Concat(o.Holders, o.Near)
	if len(holders) == 0 {
		write(clientinfo.EventLease{}, 1, remarks, o.Asked, at, o.Verdict, uncertain, "", "", "", "")
	}
	for _, h := range holders {
		write(h.EventLease, 1, remarks, o.Asked, at, o.Verdict, uncertain, h.Address+h.Prefix, archive.FormatTime(h.From), archive.FormatTime(h.Until), cmp.Or(h.Reason, "not ended"))
	}
	return err
}
