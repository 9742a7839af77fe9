package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/feed/dnsmasq"
)

// Command returns the command `leasehold feed`.
func Command() *cobra.Command {
	var file string
	var sets []string
	c := &cobra.Command{
		Use:     "feed --config FILE",
		Aliases: []string{"agent"},
		Short:   "Run the agent, which sends the leases of DHCP servers to a cluster",
		Long: "Feed a cluster with the leases of DHCP servers. This agent runs beside the servers or on another machine, and connects to\n" +
			"any node. Its configuration file names the servers; `leasehold config reference --feed` prints every key. For a single\n" +
			"server use the command of its kind, without a file.\n\n" +
			"SIGTERM or an interrupt ends the agent. No lease is lost: at its next start it compares all leases. SIGHUP\n" +
			"makes it compare them at once.",
		Example:     "  leasehold feed --config /etc/leasehold/feed.yaml",
		Args:        noArguments("the commands are kea, isc-dhcp, dnsmasq, upstream and push, and a configuration file goes after --config"),
		Annotations: map[string]string{daemon.Reloads: "SIGHUP"},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return cli.WithUsage(cmd, errors.New("use --config, or one of the commands"))
			}
			cfg, warnings, err := config.LoadFeeder(file, sets)
			if err != nil {
				return err
			}
			return runFeeder(cmd, cfg, file, nil, warnings)
		},
	}
	c.Flags().StringVar(&file, "config", "", "the agent's configuration file")
	c.Flags().StringArrayVar(&sets, "set", nil, "override a key of the file: key=value")
	c.AddCommand(feedKeaCommand(), feedISCCommand(), feedDnsmasqCommand(), feedUpstreamCommand(), pushCommand())
	return c
}

// runFeeder runs the agents of a configuration until the command's context ends. nodes is the flag that named the cluster's nodes, or nil
// if a file named them. SIGHUP starts a resync of every source.
func runFeeder(cmd *cobra.Command, cfg config.Feeder, from string, nodes *cli.NodesFlag, warnings []config.Problem) error {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	log := daemon.NewLogger(cmd.ErrOrStderr(), cfg.Log, new(slog.LevelVar))
	defer daemon.FlushLog(log)
	defer daemon.SaveMemory(log, 8<<20)() // an agent gets less heap headroom than a node, because it shares the DHCP server's machine
	for _, w := range warnings {
		log.Warn("configuration", "from", from, "problem", w.String())
	}
	f, err := AssembleFeeder(cfg, nil, log)
	if err != nil {
		return err
	}
	f.Advice, f.Version = nodes.Advice(), cmd.Root().Version
	return f.Run(cmd.Context(), hangup)
}

// feederFlags holds the command-line flags for an agent that has a single source and no configuration file.
type feederFlags struct {
	source   string
	cluster  []string
	flag     *cli.NodesFlag // the flag that sets cluster
	instance string
	http     string
	resync   time.Duration
	level    string
	once     bool
	giveUp   time.Duration // used only with --once
	quiet    bool          // used only with --once
}

// addFlags adds the flags that all commands below `leasehold feed` share. defaultResync describes the default interval between resyncs, for
// the help. If it is empty, the command gets no --resync.
func (f *feederFlags) addFlags(c *cobra.Command, defaultResync string) {
	c.Annotations = map[string]string{daemon.Reloads: "SIGHUP"} // with --once nothing catches the signal, so it ends the command
	fl := c.Flags()
	fl.StringVar(&f.source, "source", "", "a name of your choice for the DHCP server, or for the pair that shares its leases")
	f.flag = cli.AddNodesFlag(c, &f.cluster, "")
	fl.StringVar(&f.instance, "instance", "", "the agent's name among those that share a source (default: the server's name in its pair, else the host's name)")
	fl.StringVar(&f.http, "http", "", "address for /readyz and /metrics, host:port")
	fl.StringVar(&f.level, "log", "info", "what is logged: debug, info, warn or error")
	if defaultResync != "" {
		fl.DurationVar(&f.resync, "resync", 0, "how often to compare all leases, if nothing else requires it (default "+defaultResync+")")
	}
	_ = c.MarkFlagRequired("source") // the flag was defined above
}

// addOnceFlags adds --once and its related flags to a subcommand of `leasehold feed`. With --once, the subcommand reads a lease file one time and ends.
func (f *feederFlags) addOnceFlags(c *cobra.Command) {
	fl := c.Flags()
	fl.BoolVar(&f.once, "once", false, "read the lease file once, then end; leases that it lacks are not removed")
	fl.DurationVar(&f.giveUp, "give-up", time.Minute, "with --once: end with an error when no node has accepted anything for this long; 0 tries forever")
	fl.BoolVarP(&f.quiet, "quiet", "q", false, "with --once: show no progress, and print only warnings and errors")
}

// run gives the source the name from --source, and runs an agent for it.
func (f *feederFlags) run(cmd *cobra.Command, s config.Source) error {
	cfg := config.DefaultFeeder()
	s.Name = f.source
	cfg.Cluster, cfg.TLS, cfg.Sources = f.cluster, f.flag.Identity, []config.Source{s}
	cfg.Instance, cfg.HTTP.Listen, cfg.Log.Level = f.instance, f.http, f.level
	warnings, err := cfg.Check()
	if err != nil {
		return err
	}
	if f.once {
		return FeedOnce(cmd, cfg.Sources[0], f.cluster, f.flag, f.giveUp, f.quiet)
	}
	if err := checkFlagsNeed(cmd, "once", "give-up", "quiet"); err != nil {
		return err
	}
	return runFeeder(cmd, cfg, "command line", f.flag, warnings)
}

// noArguments returns a cobra check that refuses all positional arguments. The error includes the text instead, which tells the user what to type.
func noArguments(instead string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return fmt.Errorf("%q is not expected here: %s", args[0], instead)
		}
		return nil
	}
}

// leasesFlagAdvice is the advice if a lease file is given without its flag.
const leasesFlagAdvice = "a lease file goes after --leases"

// checkFlagsNeed checks flags that depend on another flag. It returns an error if the user has set any of flags, but not the flag that the
// argument with names.
func checkFlagsNeed(cmd *cobra.Command, with string, flags ...string) error {
	if cmd.Flags().Changed(with) {
		return nil
	}
	for _, f := range flags {
		if cmd.Flags().Changed(f) {
			return cli.WithUsage(cmd, fmt.Errorf("--%s needs --%s", f, with))
		}
	}
	return nil
}

func feedISCCommand() *cobra.Command {
	var f feederFlags
	var i config.ISC
	c := &cobra.Command{
		Use:   "isc-dhcp --leases FILE --source NAME",
		Short: "Feed the leases of ISC dhcpd 4.4",
		Long: "Follow the lease file of ISC dhcpd: dhcpd6.leases, or dhcpd.leases for IPv4. That of IPv6 has relay data only with the recipe\n" +
			"in deploy/examples/iscdhcp. For a failover pair, run an agent beside each server, with the same source name.",
		Example: "  leasehold feed isc-dhcp --leases /var/lib/dhcp/dhcpd6.leases --dhcpd-config /etc/dhcp/dhcpd6.conf --source isc-a\n" +
			"  leasehold feed isc-dhcp --leases /var/lib/dhcp/dhcpd.leases --dhcpd-config /etc/dhcp/dhcpd.conf --source isc-a4",
		Args: noArguments(leasesFlagAdvice),
		RunE: func(cmd *cobra.Command, _ []string) error {
			i.Resync = f.resync
			return f.run(cmd, config.Source{ISC: &i})
		},
	}
	f.addFlags(c, "1h")
	f.addOnceFlags(c)
	c.Flags().StringVar(&i.Leases, "leases", "", "dhcpd's lease file")
	c.Flags().StringVar(&i.Config, "dhcpd-config", "", "dhcpd's configuration file, whose subnets and shared networks become links")
	_ = c.MarkFlagRequired("leases") // the flag was defined above
	return c
}

func feedUpstreamCommand() *cobra.Command {
	var f feederFlags
	var u config.Upstream
	var links []string
	c := &cobra.Command{
		Use:   "upstream --server HOST[,HOST…] --link PREFIX --source NAME",
		Short: "Feed the leases of a server that speaks leasequery",
		Long: "Ask a server for its leases at intervals, by bulk leasequery (RFC 5460), and feed them. The server may be another\n" +
			"Leasehold, Kea 3 with its lease_query hook, Cisco CPNR or a Junos server. With --active also subscribe to changes\n" +
			"(RFC 7653), if the server allows it.\n" +
			"Only leases that a --link, --relay-id, --remote-id or --client-id finds are fed. Names of links, TLS and more need a\n" +
			"configuration file: leasehold feed --config.",
		Example: "  leasehold feed upstream --server 192.0.2.1 --link 2001:db8:7::/64 --link 2001:db8:8::/64 --active --source cpnr",
		Args:    noArguments("a server goes after --server"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, p := range links {
				u.Links = append(u.Links, config.Link{Name: p, Prefixes: []string{p}})
			}
			return f.run(cmd, config.Source{Upstream: &u})
		},
	}
	f.addFlags(c, "")
	fl := c.Flags()
	fl.StringSliceVar(&u.Servers, "server", nil, "the server, host or host:port (547 without one); several addresses of one cluster are tried in turn")
	fl.StringArrayVar(&links, "link", nil, "a link's prefix: ask for the leases on it")
	fl.StringArrayVar(&u.RelayIDs, "relay-id", nil, "a relay's DUID, hex: ask for the leases behind it")
	fl.StringArrayVar(&u.RemoteIDs, "remote-id", nil, "ENTERPRISE:HEX: ask for the leases with this remote-id")
	fl.StringArrayVar(&u.ClientIDs, "client-id", nil, "a client's DUID, hex: ask for its leases")
	fl.BoolVar(&u.Active, "active", false, "subscribe between the full queries")
	fl.BoolVar(&u.Everything, "everything", false, "with --active: subscribe once, to all that the server has")
	fl.DurationVar(&u.Every, "every", 0, "how often to repeat all queries; 0 chooses automatically")
	_ = c.MarkFlagRequired("server") // the flag was defined above
	c.MarkFlagsOneRequired("link", "relay-id", "remote-id", "client-id")
	return c
}

// eventTimeout limits how long the event command waits for an agent. dnsmasq is blocked meanwhile, because it waits for its script.
const eventTimeout = 3 * time.Second

func feedDnsmasqCommand() *cobra.Command {
	var f feederFlags
	var d config.Dnsmasq
	c := &cobra.Command{
		Use:   "dnsmasq --leases FILE [--socket PATH] --source NAME",
		Short: "Feed the leases of dnsmasq 2.90",
		Long: "Follow the lease file of dnsmasq. The file does not have the relays' link-addresses. With --socket they come from\n" +
			"dnsmasq's dhcp-script: deploy/examples/dnsmasq.\n\n" +
			"The file has the leases of both families. With --ipv4 the agent feeds those of DHCPv4, under a source name of their own.\n\n" +
			"If an agent with --socket feeds the same source, use --once only with that agent's --state file, which is then only read.\n" +
			"Without it the leases lose their relays in the cluster, until the agent compares all leases again.",
		Example: "  leasehold feed dnsmasq --leases /var/lib/misc/dnsmasq.leases --socket /run/leasehold-feed/dnsmasq.sock --source dnsmasq-a",
		Args:    noArguments(leasesFlagAdvice),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.once && d.Socket != "" {
				return cli.WithUsage(cmd, errors.New("--once reads the lease file: use --leases, without --socket"))
			}
			if err := checkFlagsNeed(cmd, "ipv4", "dnsmasq-config"); err != nil {
				return err
			}
			d.Resync = f.resync
			return f.run(cmd, config.Source{Dnsmasq: &d})
		},
	}
	f.addFlags(c, "1h")
	f.addOnceFlags(c)
	c.Flags().StringVar(&d.Leases, "leases", "", "dnsmasq's lease file")
	c.Flags().StringVar(&d.Socket, "socket", "", "a unix socket that the event command sends to")
	c.Flags().BoolVar(&d.IPv4, "ipv4", false, "feed the leases of DHCPv4, and not those of DHCPv6")
	c.Flags().StringVar(&d.Config, "dnsmasq-config", "", "with --ipv4: dnsmasq's configuration file or folder, whose ranges become links")
	c.Flags().StringVar(&d.State, "state", "", "a file that keeps relay addresses across restarts of the agent")
	_ = c.MarkFlagRequired("leases") // the flag was defined above
	c.AddCommand(dnsmasqEventCommand())
	return c
}

func dnsmasqEventCommand() *cobra.Command {
	var socket string
	var ipv4 bool
	c := &cobra.Command{
		Use:   "event --socket PATH -- ARGUMENT...",
		Short: "Send an event of dnsmasq's dhcp-script to the agent",
		Long: "Send the arguments and dnsmasq's environment variables to the agent. Only dnsmasq's dhcp-script calls this. dnsmasq waits\n" +
			"for this command, so the command gives up after three seconds without an agent; the lease file still has the lease.",
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), eventTimeout)
			defer cancel()
			if ipv4 {
				return dnsmasq.SendEvent4(ctx, socket, args, os.Environ())
			}
			return dnsmasq.SendEvent(ctx, socket, args, os.Environ())
		},
	}
	c.Flags().StringVar(&socket, "socket", "", "the agent's socket")
	c.Flags().BoolVar(&ipv4, "ipv4", false, "the agent feeds DHCPv4: wait for it with those events, and send no others")
	_ = c.MarkFlagRequired("socket") // the flag was defined above
	return c
}
