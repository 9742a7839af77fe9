package ready

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
)

// httpPort is the default port for --http.
const httpPort = "5473"

// readyFlags holds the flags of the ready command.
type readyFlags struct {
	http    string
	own     bool // whether the field http was taken from the configuration of this machine's node
	timeout time.Duration
	listens []string
	follow  bool
	silence time.Duration
	repeat  time.Duration
	target  announceTarget
}

// Command returns the command `leasehold ready`.
func Command() *cobra.Command {
	var f readyFlags
	c := &cobra.Command{
		Use:   "ready",
		Short: "Health check: report whether relays should use this machine's node",
		Long: "Ask the node on this machine whether relays should use it. Exit status: 0 it is ready, 1 it is not, or does not answer;\n" +
			"standard error says why. On a terminal the command prints \"ready\" if it is.\n\n" +
			"With --follow the command keeps running, as the agent that moves virtual addresses and routes. It reports each change of\n" +
			"the node within milliseconds, a killed node at once, and a hanging node after --silence. --track-file is for keepalived's\n" +
			"track_file: 0 ready, 1 not ready, 3 draining, hanging or gone. --up and --down are shell commands, such as `birdc enable\n" +
			"anycast`, run at each change and again every --repeat. When you stop the agent, it reports the node as gone.\n\n" +
			"A node that is cut off is not ready, but may give partial answers. Then --partial runs instead of --down, and a second\n" +
			"track file, whose name ends in .partial, has 1 instead of 0.\n\n" +
			"With --listens the command asks only whether the node listens for relays at an address, ready or not. Exit status: 0 it\n" +
			"does, or is of a release that does not say; 3 it does not, or does not answer.",
		Example: "  leasehold ready --http 127.0.0.1:5473\n" +
			"  leasehold ready --follow --track-file /run/leasehold/not-ready\n" +
			"  leasehold ready --follow --up 'birdc enable leasehold' --down 'birdc disable leasehold'",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("http") {
				own, err := cli.OwnNode()
				if err != nil {
					return err
				}
				f.http, f.own = cmp.Or(own.HTTP, f.http), own.HTTP != ""
			}
			return f.run(cmd)
		},
	}
	fl := c.Flags()
	fl.StringVar(&f.http, "http", "127.0.0.1:5473", "the node's HTTP address: host, host:port or http:// URL; if not set, http.listen of the node's configuration, if there is one")
	fl.DurationVar(&f.timeout, "timeout", time.Second, "a node that has not answered for this long is not ready")
	fl.BoolVar(&f.follow, "follow", false, "keep running, and report each change")
	fl.DurationVar(&f.silence, "silence", defaultSilence, "with --follow: a node that is silent for this long is not ready; it speaks every 100ms. If not set, 100ms more than its raft.leader_lease")
	fl.StringVar(&f.target.file, "track-file", "", "with --follow: file to write 0 (ready), 1 (not ready) or 3 (gone) to")
	fl.StringVar(&f.target.up, "up", "", "with --follow: shell command to run when the node is ready")
	fl.StringVar(&f.target.down, "down", "", "with --follow: shell command to run when the node is not ready")
	fl.StringVar(&f.target.partial, "partial", "", "with --follow: shell command to run instead of --down while the node gives partial answers")
	fl.DurationVar(&f.repeat, "repeat", 10*time.Second, "with --follow: run --up or --down again this often, because the program that they control may restart; 0: never")
	fl.StringArrayVar(&f.listens, "listens", nil, "ask whether the node listens at this virtual or anycast address; if repeated, at all of them")
	c.MarkFlagsMutuallyExclusive("listens", "follow")
	return c
}

// httpAddress converts the value of --http to host:port. The value may be a URL, or have no port.
func httpAddress(given string) string {
	s, _, _ := strings.Cut(strings.TrimPrefix(given, "http://"), "/")
	if _, _, err := net.SplitHostPort(s); err == nil || s == "" {
		return s
	}
	return net.JoinHostPort(strings.Trim(s, "[]"), httpPort)
}

func (f *readyFlags) run(cmd *cobra.Command) error {
	f.http = httpAddress(f.http)
	if len(f.listens) > 0 {
		return f.checkListens(cmd.Context())
	}
	if !f.follow {
		err := cli.CheckReady(cmd.Context(), f.http, f.timeout)
		switch {
		case err == nil:
			if term.IsTerminal(int(os.Stdout.Fd())) { // scripts and cron jobs go by the exit status, and expect no output
				fmt.Fprintln(cmd.OutOrStdout(), "ready")
			}
			return nil
		case !errors.Is(err, syscall.ECONNREFUSED):
			return err
		case f.own:
			return fmt.Errorf("not ready: the node is not running: nobody answers at its address, %s. To %s", f.http, cli.HowToStart())
		}
		if strings.HasSuffix(f.http, ":5474") {
			return fmt.Errorf("not ready: no agent answers at %s. To see whether it runs: systemctl status leasehold-feed", f.http)
		}
		return fmt.Errorf("not ready: no node answers at %s. For an agent add --http 127.0.0.1:5474; for other machines use `leasehold status`", f.http)
	}
	switch {
	case f.target.file == "" && f.target.up == "" && f.target.down == "":
		return errors.New("--follow needs --track-file, or --up and --down")
	case (f.target.up == "") != (f.target.down == ""):
		return errors.New("--up and --down go together")
	case f.target.partial != "" && f.target.up == "":
		return errors.New("--partial goes with --up and --down")
	case f.silence < 2*heartbeat:
		return fmt.Errorf("--silence %v: the node sends a message every %v; want at least twice that", f.silence, heartbeat)
	case f.repeat < 0:
		return fmt.Errorf("--repeat %v: want 0 or more", f.repeat)
	}
	log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	a := newAnnouncer(f.target, f.repeat, log)
	done := make(chan struct{})
	go func() {
		defer close(done)
		a.run(cmd.Context())
	}()
	follower := &follower{url: "http://" + f.http + "/readyz/watch", silence: f.silence, silenceFromLease: !cmd.Flags().Changed("silence"), report: a.setReadiness}
	follower.run(cmd.Context())
	<-done
	return nil
}
