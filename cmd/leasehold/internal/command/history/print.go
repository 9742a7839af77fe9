package history

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
)

// answer is what is printed for one question. Only a line of a list has the further fields.
type answer struct {
	archive.AnswerObject
	Line    int      `json:"line,omitempty"`    // its number in the file
	Columns []string `json:"columns,omitempty"` // its own columns
	Error   string   `json:"error,omitempty"`   // with the verdict refused
}

// printer prints answers as text, JSON or CSV.
type printer struct {
	json, csv  bool
	w          *bufio.Writer
	table      *cli.CSV
	printedAny bool
	columns    []string // the names of the CSV columns that follow an answer to a line of a list
}

func (p *printer) begin(w io.Writer) {
	p.w = bufio.NewWriter(w)
	p.table = cli.NewCSV(p.w)
}

// useList makes the answers include the columns of a list. Their names get a prefix, because an answer has a port and a source too.
func (p *printer) useList(l *list) {
	p.columns = []string{"list_line"}
	for i := range l.lines {
		for n := len(p.columns) - 1; n < len(l.listColumns(&l.lines[i])); n++ {
			p.columns = append(p.columns, "list:"+l.nameColumn(n))
		}
	}
}

func (p *printer) flush() error { return cmp.Or(p.table.Flush(), p.w.Flush()) }

func (p *printer) print(o *answer) error {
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
	if o.Error != "" {
		terminal.Fprintf(p.w, "%s: %s\n", refused, o.Error)
	} else {
		terminal.Fprintf(p.w, "%s: %s\n", strings.TrimSuffix(o.Asked+" at "+at, " at "), o.Summary())
	}
	if o.Line != 0 {
		terminal.Fprintf(p.w, "line %d: %s\n", o.Line, strings.Join(o.Columns, ", "))
	}
	if o.Error != "" {
		return nil
	}
	fmt.Fprintln(p.w)
	p.printLeases("", slices.Concat(o.Holders, o.Near))
	p.printLeases("LEAD, NOT PROVEN: ", o.Leads)
	for _, remark := range o.Remarks() {
		terminal.Fprintf(p.w, "%s\n", remark)
	}
	return nil
}

func (p *printer) printLeases(mark string, leases []archive.Holder) {
	for _, h := range leases {
		terminal.Fprintf(p.w, "%s%s\n", mark, describeTimes(&h))
		for _, f := range h.Fields() {
			if f[1] != "" {
				terminal.Fprintf(p.w, "  %-14s %s\n", f[0], f[1])
			}
		}
		fmt.Fprintln(p.w)
	}
}

func describeTimes(h *archive.Holder) string {
	return fmt.Sprintf("%s from %s to %s (%s)", h.Address+h.Prefix, archive.FormatTime(h.From), archive.FormatTime(h.Until), cmp.Or(h.Reason, "not ended"))
}

// describeLeads returns the leads as one cell. They get no rows, because a script may take any client in the lease columns for a holder.
func describeLeads(leads []archive.Holder) string {
	var all []string
	for _, h := range leads {
		text := h.Name() + " had " + describeTimes(&h)
		for _, f := range [...][2]string{{"port", h.Port}, {"remote_id", h.RemoteID}, {"subscriber_id", h.SubscriberID}} {
			if f[1] != "" {
				text += ", " + f[0] + " " + f[1]
			}
		}
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}

// printRows prints a CSV row for each holder. If there is no holder, it prints one row with empty lease columns.
func (p *printer) printRows(o *answer, at string) (err error) {
	write := func(l clientinfo.EventLease, part int, last []string, row ...string) {
		for _, f := range l.Fields() {
			row = append(row, f[part])
		}
		err = cmp.Or(err, p.table.Write(append(row, last...)...))
	}
	if !p.printedAny {
		write(clientinfo.EventLease{}, 0, append([]string{"remarks", "unproven_leads"}, p.columns...), "asked", "at", "verdict", "uncertain", "lease", "from", "until", "end")
	}
	remarks, uncertain, holders := make([]string, 2+len(p.columns)), cli.YesNo(o.Uncertain), slices.Concat(o.Holders, o.Near)
	copy(remarks, append([]string{cmp.Or(o.Error, strings.Join(o.Remarks(), " ")), describeLeads(o.Leads), strconv.Itoa(o.Line)}, o.Columns...))
	if len(holders) == 0 {
		write(clientinfo.EventLease{}, 1, remarks, o.Asked, at, o.Verdict, uncertain, "", "", "", "")
	}
	for _, h := range holders {
		write(h.EventLease, 1, remarks, o.Asked, at, o.Verdict, uncertain, h.Address+h.Prefix, archive.FormatTime(h.From), archive.FormatTime(h.Until), cmp.Or(h.Reason, "not ended"))
	}
	return err
}
