package router

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/kernel"
	"github.com/leasehold/leasehold/fsm/binding"
)

// exitIncomplete is the exit status of --once and --dry-run if the result is incomplete, for example if a prefix has no route.
const exitIncomplete = 2

// ConfigFile is the configuration file of this machine's `leasehold routes`, in the folder of the node's.
func ConfigFile() string { return filepath.Join(filepath.Dir(cli.NodeFile()), "routes.yaml") }

type flags struct {
	file, stateFile    string
	servers, sets      []string
	once, dryRun, json bool
}

// Command returns the command `leasehold routes`.
func Command() *cobra.Command {
	var f flags
	c := &cobra.Command{
		Use:   "routes",
		Short: "Keep the routes for prefix delegation (DHCPv6-PD) on a Linux router with a relay",
		Long: "Ask a leasequery server for the prefixes that are delegated on this router's links, and install a route for each, with protocol 139.\n" +
			"Then follow the changes, and put back routes that the kernel or another program removes. Any server with bulk leasequery will do.\n" +
			"It also reads the DHCP server's replies to this router's relay, which say where a customer is now. That needs CAP_NET_RAW.\n" +
			"While no server gives a complete answer, routes stay, and partial answers add routes.\n" +
			"Every 10 s it checks that packets can reach the customers, and has its findings in its log and its metrics.\n" +
			"Only one command at a time changes a routing table; --dry-run may run beside it.\n" +
			"The routes stay when the command ends. Without --config and --server it reads /etc/leasehold/routes.yaml; for its keys see\n" +
			"leasehold config reference --routes, and docs/routes.md.\n\n" +
			"With --json: one object a line, {\"event\":…,\"prefix\":…,\"via\":…,\"interface\":…}. The events are add, change and remove; unplaced, kept and\n" +
			"refused (by the kernel), with a \"reason\"; silent and answers, for next hops; lost, if the reader was too slow. A pool's route has\n" +
			"\"unreachable\":true.\n\n" +
			"Exit status of --once and --dry-run: 0 every prefix has its route, 2 some have none, no lease confirms a route, or the server\n" +
			"knows no link, 1 anything else, also after a partial answer.",
		Example: "  leasehold routes --server 2001:db8::1,2001:db8::2,2001:db8::3 --dry-run\n" +
			"  leasehold routes --server 2001:db8::1 --set 'interfaces=[cust*]' --json",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := c.Flags()
	fl.StringVar(&f.file, "config", "", "the configuration file")
	fl.StringSliceVar(&f.servers, "server", nil, "servers of one cluster, host or host:port (547 without one), tried in turn")
	fl.StringVar(&f.stateFile, "state-file", config.DefaultRoutes().StateFile, "where leases are kept over a restart of the router; '' for nowhere")
	fl.StringArrayVar(&f.sets, "set", nil, "key=value, which counts instead of the file's; may be repeated")
	fl.BoolVar(&f.once, "once", false, "ask once, change the routes and end; of the state file, only the DHCP server's replies are used")
	fl.BoolVar(&f.dryRun, "dry-run", false, "as --once, but only print what would change; any user who may read the configuration file can run it")
	fl.BoolVar(&f.json, "json", false, "print one JSON object a line for each change")
	return c
}

// load reads the configuration, and overrides it with the flags.
func (f *flags) load(cmd *cobra.Command) (cfg config.Routes, warnings []config.Problem, err error) {
	set := func(key string, value any) {
		text, _ := json.Marshal(value) // strings always encode as JSON, and JSON is valid YAML
		f.sets = append(f.sets, key+"="+string(text))
	}
	if len(f.servers) > 0 {
		set("servers", f.servers)
	}
	if f.file == "" && len(f.servers) > 0 {
		cfg, warnings, err = config.ParseRoutes("the command line", nil, f.sets)
	} else if cfg, warnings, err = config.LoadRoutes(cmp.Or(f.file, ConfigFile()), f.sets); config.Denied(err) {
		err = fmt.Errorf("%w; use sudo, or join the group leasehold-routes", err)
	} else if _, wrong := errors.AsType[*config.Error](err); err != nil && f.file == "" && !wrong {
		err = fmt.Errorf("name the servers with --server, or in a file: %w", err)
	}
	if cmd.Flags().Changed("state-file") {
		cfg.StateFile = f.stateFile
	}
	return cfg, warnings, err
}

func (f *flags) run(cmd *cobra.Command) (err error) {
	cfg, warnings, err := f.load(cmd)
	if err != nil {
		return err
	}
	k, err := kernel.Open(kernel.Config{Table: cfg.TableID, VRF: cfg.VRF, ReadOnly: f.dryRun})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, k.Close()) }()
	log := daemon.NewLogger(cmd.ErrOrStderr(), cfg.Log, &slog.LevelVar{})
	defer daemon.FlushLog(log)
	for _, w := range warnings {
		log.Warn("configuration", "problem", w.String())
	}
	out, single := newOutput(log), f.once || f.dryRun
	if single {
		out = newOutput(slog.New(slog.DiscardHandler)) // it prints each event anyway
	}
	if single {
		out.printTo(cmd.OutOrStdout(), f.json)
	} else if f.json {
		defer out.stream(cmd.OutOrStdout())()
	}
	s, err := newService(cfg, k, log, out)
	if err != nil {
		return err
	}
	if f.dryRun {
		s.setDryRun()
	}
	if single {
		return runOnce(cmd.Context(), s)
	}
	return serve(cmd.Context(), s)
}

func runOnce(ctx context.Context, s *service) error {
	// Only the running service sees the DHCP server's replies, so take them from its state file. Ignore an error, because only the service's user and root
	// may read that file.
	replied, _ := readState(s.cfg.StateFile, time.Now())
	r, err := s.syncOnce(ctx, replied, nil)
	switch {
	case err != nil || r.Unanswered != nil:
		return errors.Join(err, r.Unanswered)
	case r.Links == 0:
		return cli.ExitStatus{Code: exitIncomplete, Message: "no interface has a global IPv6 address, so there is no link to ask for"}
	case len(r.Unknown) == r.Links:
		return cli.ExitStatus{Code: exitIncomplete, Message: fmt.Sprintf("the server knows none of this router's links, such as %v", r.Unknown[0])}
	case r.Unplaced > 0:
		return cli.ExitStatus{Code: exitIncomplete, Message: binding.FormatCount(r.Unplaced, "prefix has", "prefixes have") + " no route"}
	case r.Kept > 0:
		return cli.ExitStatus{Code: exitIncomplete, Message: "no lease confirms " + binding.FormatCount(r.Kept, "route", "routes")}
	}
	s.log.Info("done", "routes", r.Routes, "differed", r.Differ, "links", r.Links, "unknown_links", len(r.Unknown), "dry_run", s.dryRun)
	return nil
}
