package agent

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/jsonlines"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/safejson"
)

// ExitLines is the exit status if some lines were refused, or a resync was not completed. The cluster has all other lines.
const ExitLines = 3

// jsonImport holds the settings of `leasehold feed push`, which reads lease changes as JSON lines and sends them to a cluster.
type jsonImport struct {
	source  string
	cluster []string
	flag    *cli.NodesFlag // the flag that sets cluster
	giveUp  time.Duration
	resync  bool
	links   bool
	ack     bool
	quiet   bool
	in      io.Reader
	out     io.Writer
}

func pushCommand() *cobra.Command {
	var j jsonImport
	c := &cobra.Command{
		Use:   "push --source NAME",
		Short: "Feed leases read as JSON lines from standard input",
		Long: "Read changes from standard input, one JSON object a line, and feed them as they come. A lease needs address or prefix,\n" +
			"duid, iaid and valid; one of DHCPv4 needs address, mac and valid. A source is either IPv6 or IPv4. docs/ingest.md describes\n" +
			"every member, and how to send ends and links. Empty lines and lines that begin with # are skipped.\n\n" +
			"If a line cannot be used, standard error shows its number and the wrong field; the other lines are fed. With --resync the\n" +
			"input is the complete list of the source's leases: others are removed at its end, unless it is empty or a line was refused.\n" +
			"An input that was cut off after a line looks complete, so write a file first, as in the last example.\n\n" +
			"Exit status: 0 everything is in the cluster, on a majority of its nodes; 3 everything but the lines that were refused; 1\n" +
			"otherwise.",
		Example: `  echo '{"address":"2001:db8::1","duid":"00:03:00:01:02:00:00:00:00:01","iaid":1,"valid":7200,"relays":[{"link":"2001:db8::ff","peer":"fe80::1","relay_id":"0003000102005e005309"}]}' | leasehold feed push --source ipam` + "\n" +
			`  echo '{"address":"192.0.2.10","mac":"02:00:5e:00:53:01","valid":3600}' | leasehold feed push --source ipam4` + "\n" +
			`  echo '{"change":"end","address":"2001:db8::1","reason":"released"}' | leasehold feed push --source ipam` + "\n" +
			`  leasehold bindings --ipv6 --json --relay-data --cluster OTHER:5470 > copy.jsonl && leasehold feed push --source copy --resync < copy.jsonl`,
		Args: noArguments("the input comes from standard input, as in: leasehold feed push --source NAME < FILE"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkFlagsNeed(cmd, "resync", "links"); err != nil {
				return err
			}
			j.in, j.out = cmd.InOrStdin(), cmd.OutOrStdout()
			return j.run(cmd.Context())
		},
	}
	fl := c.Flags()
	fl.StringVar(&j.source, "source", "", "a name of your choice for the origin of the leases")
	j.flag = cli.AddNodesFlag(c, &j.cluster, "")
	fl.DurationVar(&j.giveUp, "give-up", 0, "end with an error when nothing was acknowledged for this long; 0 tries forever")
	fl.BoolVar(&j.resync, "resync", false, "the input is the complete list of leases: remove those that are not in it")
	fl.BoolVar(&j.links, "links", false, "with --resync: also remove links that are not in the input")
	fl.BoolVar(&j.ack, "ack", false, `print {"acknowledged":LINE} when that line and all before it are in the cluster, and {"refused":LINE,…}`)
	fl.BoolVarP(&j.quiet, "quiet", "q", false, "print only warnings and errors")
	_ = c.MarkFlagRequired("source") // the flag was defined above
	return c
}

// AckLine is a line of what --ack prints.
type AckLine struct {
	Acknowledged int    `json:"acknowledged,omitempty"`
	Refused      int    `json:"refused,omitempty"`
	Field        string `json:"field,omitempty"`
	Error        string `json:"error,omitempty"`
}

// run sends the whole input of `leasehold feed push` to the cluster.
func (j *jsonImport) run(ctx context.Context) error {
	level := slog.LevelInfo
	if j.quiet {
		level = slog.LevelWarn
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
	cfg := jsonlines.Config{Input: j.in, Resync: j.resync, Links: j.links, Logger: log}
	if j.ack {
		enc := safejson.NewEncoder(j.out)
		printAck := func(a AckLine) {
			if err := enc.Encode(a); err != nil {
				log.Error("cannot print an acknowledgement", "error", err)
			}
		}
		cfg.Acknowledged = func(line int) { printAck(AckLine{Acknowledged: line}) }
		cfg.Report = func(e *jsonlines.LineError) {
			printAck(AckLine{Refused: e.Line, Field: e.Field, Error: e.Err.Error()})
		}
	}
	source := jsonlines.New(cfg)
	defer source.Close()
	fed, err := RunCommand(ctx, j.flag, FeedConfig(j.source, j.cluster, j.giveUp, log, nil), source)
	if err != nil {
		return GaveUp(err, j.flag)
	}
	return j.reportResult(source.Totals(), fed.Totals(), log)
}

// reportResult logs the totals of `leasehold feed push`, and returns its exit status.
func (j *jsonImport) reportResult(read jsonlines.Totals, fed feed.Totals, log *slog.Logger) error {
	log.Info("everything is in the cluster", "source", j.source, "lines", read.Lines, "refused", read.Refused+fed.Refused,
		"leases", fed.Leases, "ends", fed.Ends, "links", fed.Links, "changed", fed.Counts.Changed, "unchanged", fed.Counts.Unchanged,
		"ignored", fed.Counts.Ignored, "removed", fed.Counts.Swept)
	lines := binding.FormatCount(read.Lines, "line", "lines")
	switch refused := read.Refused + fed.Refused; {
	case read.Incomplete > 0 && read.Lines == 0:
		return cli.ExitStatus{Code: ExitLines, Message: "the input has no lines, so nothing was removed. If the source really has no leases, send the lines " +
			`{"change":"begin"} and {"change":"complete"} without --resync`}
	case read.Cut:
		return cli.ExitStatus{Code: ExitLines, Message: `the input ended before {"change":"complete"}; the resync is incomplete, and nothing was removed`}
	case read.Incomplete > 0:
		return cli.ExitStatus{Code: ExitLines, Message: fmt.Sprintf("%d of %s refused; the resync is incomplete, and nothing was removed", refused, lines)}
	case refused > 0:
		return cli.ExitStatus{Code: ExitLines, Message: fmt.Sprintf("%d of %s refused", refused, lines)}
	}
	return nil
}
