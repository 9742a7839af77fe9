package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/fsm/binding"
)

// exitWorse is the exit status of a benchmark that finds figures worse than the baseline.
const exitWorse = 3

// fullGrowth is the number of bindings up to which --growth measures if the flag has no value.
const fullGrowth = 10_000_000

// bench holds the flags of the bench command.
type bench struct {
	Config
	out, baseline, plot, page string
	growth                    int
}

// Command returns the command `leasehold bench`.
func Command() *cobra.Command {
	var b bench
	var dir string
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure a cluster on this machine, with references from the same run",
		Long: `Measure a cluster of three nodes on this machine, each figure beside a reference from the same run: only their ratio means something on another machine.
It has these parts, of which --only chooses some:

` + Describe() + `
Exit status: 3 a figure is worse than the baseline, also when measured again.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if b.Bindings < 2000 || b.Relays < 1 || b.growth != 0 && b.growth < 20_000 {
				return errors.New("want at least 2000 bindings and 1 relay, and 20000 bindings for --growth")
			}
			defer cli.IgnoreSIGPIPE()()
			if dir, err = filepath.Abs(cmp.Or(dir, os.TempDir())); err != nil { // nodes take relative paths as relative to their configuration
				return fmt.Errorf("find the folder for the cluster: %w", err)
			}
			if b.Dir, err = os.MkdirTemp(dir, "leasehold-bench-"); err != nil {
				return fmt.Errorf("make a folder for the cluster: %w", err)
			}
			defer func() { err = errors.Join(err, os.RemoveAll(b.Dir)) }()
			if b.Binary, err = os.Executable(); err != nil {
				return fmt.Errorf("find this program: %w", err)
			}
			begin := time.Now()
			b.Say = func(format string, args ...any) {
				fmt.Fprintf(cmd.ErrOrStderr(), "%6.1f s  %s\n", time.Since(begin).Seconds(), fmt.Sprintf(format, args...))
			}
			return b.run(cmd)
		},
	}
	cmd.Flags().StringVar(&b.out, "out", "", "also write the figures as JSON to this file, for --baseline of a later run")
	cmd.Flags().StringVar(&dir, "dir", "", "where the cluster keeps its logs: the disk to measure (default: the system's temporary folder)")
	cmd.Flags().StringSliceVar(&b.Only, "only", nil, "measure only these parts, for example ingest,udp; the cluster is filled for them (default: all)")
	cmd.Flags().IntVar(&b.Windows, "windows", 1, "measure subscriptions in this many separate windows of 10 s, to find occasional stalls")
	cmd.Flags().IntVar(&b.Bindings, "bindings", 2_000_000, "number of bindings for measuring memory; half as many for ingest, restart and alone")
	cmd.Flags().IntVar(&b.Relays, "relays", 10, "number of relays that the bindings are spread over")
	cmd.Flags().StringVar(&b.baseline, "baseline", "", "compare ratios with those in this file, which --out wrote with the same --bindings")
	cmd.Flags().StringVar(&b.Other, "against", "", "measure ingest, memory, renewals, crowd, dual-stack, failover, alone, kea-file, rest, count and day in turns with this other build of leasehold, for example the version in production")
	cmd.Flags().StringVar(&b.plot, "plot", "", "draw the figures of --growth and --windows as SVG in this folder")
	cmd.Flags().StringVar(&b.page, "page", "", "fill the tables of this Markdown page with the figures")
	cmd.Flags().IntVar(&b.growth, "growth", 0, "also measure how costs grow, up to this many bindings; --windows then applies to the largest number")
	cmd.Flags().Lookup("growth").NoOptDefVal = strconv.Itoa(fullGrowth)
	return cmd
}

func (b *bench) run(cmd *cobra.Command) error {
	var baseline []Row
	var err error
	if b.baseline != "" {
		if baseline, err = Read(b.baseline); err != nil {
			return err
		}
		if err := Comparable(b.Bindings, baseline); err != nil {
			b.Say("nothing is compared: %v", err)
			baseline = nil
		}
	}
	var compared []Row
	if b.Other != "" && !partsCompareBuilds(b.Only) { // first, so that a wrong --against fails before the long measurements
		if compared, err = Against(cmd.Context(), b.Config, b.Other); err != nil {
			return err
		}
	}
	first := b.Config
	if b.growth > 0 {
		first.Windows = 1
	}
	rows, err := Run(cmd.Context(), first)
	if err != nil {
		return err
	}
	worse, err := b.compare(cmd.Context(), rows, baseline)
	if err != nil {
		return err
	}
	rows = append(rows, compared...)
	if b.growth > 0 {
		large := b.Config
		large.Bindings = b.growth
		grown, err := Grow(cmd.Context(), large)
		if err != nil {
			return err
		}
		rows = append(rows, grown...)
	}
	if err := b.write(rows); err != nil {
		return err
	}
	if err := Print(cmd.OutOrStdout(), rows); err != nil {
		return err
	}
	if _, err := io.WriteString(cmd.OutOrStdout(), Advice(rows)); err != nil || len(worse) == 0 {
		return err
	}
	if err := PrintWorse(cmd.ErrOrStderr(), worse); err != nil {
		return err
	}
	return cli.ExitStatus{Code: exitWorse, Message: binding.FormatCount(len(worse), "figure is", "figures are") + " worse than the baseline " + b.baseline}
}

// compare returns the results that are worse than the baseline in two measurements. It repeats each part that was worse, because other load on the
// machine rarely disturbs the same part twice.
func (b *bench) compare(ctx context.Context, rows, baseline []Row) ([]Worse, error) {
	worse := Compare(rows, baseline)
	if len(worse) == 0 {
		return nil, nil
	}
	again := b.Config
	again.Only, again.Windows, again.Dir = Parts(worse), 1, filepath.Join(b.Dir, "again")
	b.Say("worse than the baseline, and measured again: %v", again.Only)
	second, err := Run(ctx, again)
	if err != nil {
		return nil, err
	}
	return Both(worse, Compare(second, baseline)), nil
}

// write writes the figures to the files that --out, --plot and --page name.
func (b *bench) write(rows []Row) error {
	if b.out != "" {
		if err := Write(b.out, rows); err != nil {
			return err
		}
	}
	if b.plot != "" {
		if err := Plot(b.plot, rows); err != nil {
			return err
		}
	}
	if b.page != "" {
		return FillPage(b.page, rows)
	}
	return nil
}
