package history

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
)

// The exit statuses for the verdicts "nobody" and "not recorded". The verdict "held" has the status 0.
const (
	exitNobody      = 3
	exitNotRecorded = 5
)

// Command returns the command `leasehold history`.
func Command() *cobra.Command {
	var path, at, from, until, zoneName string
	var pairs pairFlags
	var p printer
	c := &cobra.Command{
		Use:   "history ADDRESS|MAC|DUID|LINE [--at TIME]",
		Short: "Show who had an address at an earlier time, as for an abuse report",
		Long: "Show who had an address, also one inside a prefix, or what a client or a line has had. LINE is a whole interface-id, circuit-id,\n" +
			"remote-id or subscriber-id. This reads the file of `leasehold archive`, and needs no cluster.\n\n" +
			"A time is that of RFC 3339, of a mail's Date, of Apache's log or of the command date, or seconds since 1970. It needs a zone of its\n" +
			"own, or --zone. --pairs reads a table or a log, and answers each line.\n" +
			"Exit status: 0 held, 3 nobody, 5 not recorded. For a span it is 0 if a lease is listed; with --pairs, if every line was answered.",
		Example: "  leasehold history 198.51.100.23 --at '25/Nov/2026:14:03:07 +0100'\n  leasehold history 02:00:5e:00:53:01\n  leasehold history --pairs report.csv --zone UTC --csv",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if (len(args) == 1) == (pairs.path != "") {
				return cli.WithUsage(cmd, errors.New("give either what to look for, or --pairs"))
			}
			var zone *time.Location
			if cmd.Flags().Changed("zone") {
				zone, err = archive.ParseZone(zoneName)
			}
			var first, last time.Time
			read := func(flag, text string, into *time.Time) {
				if cmd.Flags().Changed(flag) && err == nil {
					*into, err = parseTime(text, zone)
				}
			}
			read("at", at, &first)
			read("at", at, &last)
			read("from", from, &first)
			if read("until", until, &last); err != nil {
				return err
			} else if !last.IsZero() && last.Before(first) {
				return errors.New("--until is before --from")
			}
			file, err := archive.Open(path)
			if err != nil {
				return err
			}
			p.begin(cmd.OutOrStdout())
			defer func() { err = cmp.Or(p.flush(), err, file.Close()) }()
			if pairs.path != "" {
				return answerPairs(cmd, file, pairs, zone, &p)
			}
			return answerOne(cmd.Context(), file, args[0], first, last, &p)
		},
	}
	c.Flags().StringVar(&path, "file", archive.DefaultFile, "the file of the archive")
	c.Flags().StringVar(&at, "at", "", "the time")
	c.Flags().StringVar(&from, "from", "", "the beginning of a span (default: that of the file)")
	c.Flags().StringVar(&until, "until", "", "the end of a span (default: now)")
	c.Flags().StringVar(&zoneName, "zone", "", "the zone of times that have none: UTC, an offset such as +02:00, or a place such as Europe/Berlin")
	c.Flags().StringVar(&pairs.path, "pairs", "", "a table or a log with an address and a time on each line; - is standard input")
	c.Flags().StringVar(&pairs.addressColumn, "address-column", "", "with --pairs: the name or the number of the column with the address, if that is not clear")
	c.Flags().StringVar(&pairs.timeColumn, "time-column", "", "with --pairs: the same for the time")
	c.Flags().BoolVar(&p.json, "json", false, "print JSON, one object for each question")
	c.Flags().BoolVar(&p.csv, "csv", false, "print CSV, one row for each holder")
	c.MarkFlagsMutuallyExclusive("at", "from", "pairs")
	c.MarkFlagsMutuallyExclusive("at", "until", "pairs")
	c.MarkFlagsMutuallyExclusive("json", "csv")
	return c
}

func answerOne(ctx context.Context, file *archive.File, text string, from, until time.Time, p *printer) error {
	o, err := archive.Ask(ctx, file, text, from, until)
	if err != nil {
		return err
	}
	switch err := p.print(&answer{AnswerObject: o}); {
	case err != nil || len(o.Holders) > 0:
		return err
	case o.Verdict == archive.Nobody:
		return cli.ExitStatus{Code: exitNobody}
	}
	return cli.ExitStatus{Code: exitNotRecorded}
}
