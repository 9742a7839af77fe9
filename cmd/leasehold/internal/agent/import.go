package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/dnsmasq"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/shell"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// onceProvesNothing is the message that is logged after a one-time import of IPv4 leases. It says that the cluster will not learn of later leases.
const onceProvesNothing = "a single import proves nothing for later: the cluster does not learn of the leases that the server gives from now on. " +
	"If the server still runs, feed it without --once"

// KeaImport sends the leases in Kea's lease files to a cluster, one time.
type KeaImport struct {
	Files     []string
	KeaConfig string
	IPv4      bool
	Once      bool
	Shift     bool
	Source    string
	Cluster   []string
	Flag      *cli.NodesFlag // the flag that sets Cluster; nil without a command line
	GiveUp    time.Duration
	Quiet     bool
	Out       io.Writer
}

// RunOnce runs `leasehold feed kea --once`.
func (j *KeaImport) RunOnce(cmd *cobra.Command, k config.Kea) error {
	if len(j.Files) == 0 || k.Database.URL != "" || k.Control.URL != "" || k.Push.Listen != "" {
		return cli.WithUsage(cmd, errors.New("--once reads lease files: use --leases, without --database, --control and --push"))
	}
	_, err := j.Run(cmd.Context())
	return GaveUp(err, j.Flag)
}

// Run feeds the files, prints a summary, and returns the totals of what it has read.
func (j *KeaImport) Run(ctx context.Context) (kea.Totals, error) {
	level := slog.LevelInfo
	if j.Quiet {
		level = slog.LevelWarn
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
	var progress feed.Progress
	if !j.Quiet {
		progress = cli.NewProgress(os.Stderr)
	}
	memfile, err := kea.NewMemfile(kea.Config{Files: j.Files, KeaConfig: j.KeaConfig, IPv4: j.IPv4, ShiftTimes: j.Shift, Logger: log, Progress: progress})
	if err != nil {
		return kea.Totals{}, err
	}
	begin := time.Now()
	agent, err := RunCommand(ctx, j.Flag, FeedConfig(j.Source, j.Cluster, j.GiveUp, log, progress), memfile)
	if err != nil {
		return kea.Totals{}, err
	}
	if j.IPv4 || isIPv4(memfile) {
		log.Info(onceProvesNothing)
	}
	read, fed, took := memfile.Totals(), agent.Totals(), time.Since(begin)
	ignored := fmt.Sprintf("%d ignored", fed.Counts.Ignored)
	if fed.Counts.Ignored > 0 {
		ignored += " (another source has them already, or newer ones)"
	}
	_, err = fmt.Fprintf(j.Out, "source %s: %s and %s in %v (%.0f leases/s): %d changed, %d as before, %s, %d removed; "+
		"of %s %d skipped, %d superseded, %d ended, %d expired\n",
		j.Source, binding.FormatCount(read.Leases, "lease", "leases"), binding.FormatCount(read.Links, "link", "links"), took.Round(time.Millisecond), float64(read.Leases)/took.Seconds(), fed.Counts.Changed, fed.Counts.Unchanged,
		ignored, fed.Counts.Swept, binding.FormatCount(read.Rows, "line", "lines"), read.Skipped, read.Superseded, read.Ended, read.Expired)
	return read, err
}

// FeedOnce feeds the lease file of a DHCP server once, and prints what the cluster did with the leases.
func FeedOnce(cmd *cobra.Command, c config.Source, cluster []string, flag *cli.NodesFlag, giveUp time.Duration, quiet bool) error {
	level, progress := slog.LevelInfo, feed.Progress(nil)
	if quiet {
		level = slog.LevelWarn
	} else {
		progress = cli.NewProgress(os.Stderr)
	}
	log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: level}))
	state := ""
	if d := c.Dnsmasq; d != nil {
		state, d.State = d.State, "" // only the agent that follows dnsmasq writes it
	}
	opened, err := openSource(c, nil, nil, nil, log)
	if err != nil {
		return err
	}
	if state != "" {
		if err := opened.source.(*dnsmasq.Source).Recall(state); err != nil {
			return err
		}
	}
	source := feed.Once(opened.source.(feed.Reporter)) // every source that reads files is a Reporter
	agent, err := RunCommand(cmd.Context(), flag, FeedConfig(c.Name, cluster, giveUp, log, progress), source)
	if err != nil {
		return GaveUp(err, flag)
	}
	if isIPv4(opened.source) || c.Dnsmasq != nil && c.Dnsmasq.IPv4 {
		log.Info(onceProvesNothing)
	}
	fed, kept := agent.Totals(), ""
	if fed.Counts.Swept == 0 { // nodes of older format levels remove what is missing
		kept = ". Leases that the file lacks, and those of refused records, were not removed: a file that was read once does not prove that they have ended"
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "source %s: %s: %d changed, %d as before, %d ignored, %d removed; %d records refused%s\n", c.Name,
		binding.FormatCount(int(fed.Leases), "lease", "leases"), fed.Counts.Changed, fed.Counts.Unchanged, fed.Counts.Ignored, fed.Counts.Swept, source.Condition().Refused, kept)
	return err
}

// GaveUp adds advice to feed.ErrGaveUp: where the addresses of the nodes came from. It returns other errors unchanged.
func GaveUp(err error, flag *cli.NodesFlag) error {
	if errors.Is(err, feed.ErrGaveUp) {
		return flag.Unanswered(err)
	}
	return err
}

// FeedConfig returns the feed.Config that all sources of this program use. It connects without TLS, unless the caller replaces DialOptions
// with the result of Dial.
func FeedConfig(source string, cluster []string, giveUp time.Duration, log *slog.Logger, progress feed.Progress) feed.Config {
	return feed.Config{Source: source, Cluster: cluster, GiveUp: giveUp, Logger: log, Progress: progress,
		DialOptions: Dial(nil), Epoch: func() uint64 { return ingestv1.AgentEpoch(rand.Uint64()) }}
}

// RunAgent runs an agent until its source has sent everything.
func RunAgent(ctx context.Context, c feed.Config, s feed.Source) (*feed.Agent, error) {
	agent, err := feed.New(c, s)
	if err != nil {
		return nil, err
	}
	return agent, agent.Run(ctx)
}

// RunCommand is like RunAgent, for a command that has --give-up. If flag names a certificate, the agent presents that certificate to the nodes.
// flag may be nil.
func RunCommand(ctx context.Context, flag *cli.NodesFlag, c feed.Config, s feed.Source) (*feed.Agent, error) {
	c.Epoch = func() uint64 { return ingestv1.CommandEpoch(rand.Uint64()) }
	if c.Advice = flag.Advice(); c.Advice != "" {
		c.Advice += giveUpAdvice(c.GiveUp)
	}
	credentials, err := flag.Credentials(c.Logger)
	if err != nil {
		return nil, err
	}
	if credentials == nil {
		return RunAgent(ctx, c, s)
	}
	c.DialOptions, c.FailIfDenied = Dial(credentials), true
	feeding, end := context.WithCancel(ctx)
	var reading sync.WaitGroup
	reading.Go(func() { _ = credentials.Run(feeding) }) // it returns only when the context ends
	defer reading.Wait()
	defer end()
	agent, err := RunAgent(ctx, c, s)
	if errors.Is(err, feed.ErrDenied) {
		err = fmt.Errorf("%w\nThis command has shown %s. Make a feeder's certificate on the machine with the cluster's authority: %s\n"+
			"Then name it with --cluster-cert, --cluster-key and --cluster-ca", err, flag.Identity.Certificate, shell.Command("leasehold tls feeder %s", c.Source))
	}
	return agent, err
}

// giveUpAdvice returns a sentence on how long a command waits for a node, or how the user can end it.
func giveUpAdvice(giveUp time.Duration) string {
	if giveUp > 0 {
		return fmt.Sprintf(". The command gives up after %v (--give-up)", giveUp)
	}
	return ". The command waits until you end it (Ctrl-C); with --give-up 1m it gives up after a minute"
}

// Dial returns the options with which feeders connect to nodes: with TLS, or in clear text if c is nil.
func Dial(c *mtls.Credentials) []grpc.DialOption {
	return append(rpc.Vigilant(), grpc.WithTransportCredentials(cli.Transport(c)))
}
