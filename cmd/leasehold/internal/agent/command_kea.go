package agent

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

func feedKeaCommand() *cobra.Command {
	var j KeaImport
	var f feederFlags
	var k config.Kea
	var leases []string
	var insecure bool
	c := &cobra.Command{
		Use:   "kea [--leases FILE | --database URL] [--control unix:PATH|URL] [--push HOST:PORT] --source NAME",
		Short: "Feed the leases of ISC Kea, 2.2 to 3.3",
		Long: "Feed the leases of ISC Kea. Follow its lease file (--leases), or the log of its PostgreSQL, MariaDB or MySQL database\n" +
			"(--database). Add Kea's command API (--control), which tells its subnets and its state. Without a file or a database,\n" +
			"the agent asks that API for the leases, with the hook lease_cmds, and can be a backup peer of Kea's HA hook (--push).\n" +
			"Certificates, and Kea's passwords, need a configuration file: leasehold feed --config.\n" +
			"See docs/kea.md, docs/kea-database.md and docs/kea-api.md.\n\n" +
			"One agent feeds either the DHCPv6 or the DHCPv4 server, each under a source name of its own. It finds out which it is.\n\n" +
			"With --once the command reads the lease files once and ends. Leases that are no longer in the files are removed. A line\n" +
			"that cannot be read is reported and left out; then no lease is removed. No lease is removed either if some have expired\n" +
			"since Kea's newest entry, because the clock of this machine may be ahead.\n\n" +
			"Kea records the relay data that relays ask for only with \"store-extended-info\": true.",
		Example: "  leasehold feed kea --leases /var/lib/kea/kea-leases6.csv --control unix:/run/kea/kea6-ctrl-socket \\\n" +
			"      --source kea-a --cluster 192.0.2.1:5470,192.0.2.2:5470\n" +
			"  leasehold feed kea --leases /var/lib/kea/kea-leases4.csv --control unix:/run/kea/kea4-ctrl-socket --source kea-a4\n" +
			"  leasehold feed kea --database postgres://leasehold@127.0.0.1/kea --database-password-file /etc/leasehold/database.password \\\n" +
			"      --control unix:/run/kea/kea6-ctrl-socket --source kea-a\n" +
			"  leasehold feed kea --control http://192.0.2.10:8001/ --push 192.0.2.20:5478 --insecure --source kea-a --cluster 192.0.2.1:5470",
		Args: noArguments(leasesFlagAdvice),
		RunE: func(cmd *cobra.Command, _ []string) error {
			j.Out = cmd.OutOrStdout()
			j.Files, j.KeaConfig, j.Source, j.Cluster, j.Flag = leases, k.Config, f.source, f.cluster, f.flag
			if j.IPv4 = k.IPv4; j.Once {
				return j.RunOnce(cmd, k)
			}
			if err := checkFlagsNeed(cmd, "once", "shift-times", "give-up", "quiet"); err != nil {
				return err
			}
			if err := checkFlagsNeed(cmd, "push", "push-early"); err != nil {
				return err
			}
			if err := checkFlagsNeed(cmd, "database", "database-password-file"); err != nil {
				return err
			}
			if len(leases) > 1 {
				return cli.WithUsage(cmd, errors.New("use --once to read several lease files; without it, only one can be followed"))
			} else if len(leases) == 1 {
				k.Leases = leases[0]
			}
			k.Resync = f.resync
			k.Database.Insecure, k.Control.Insecure, k.Push.Insecure = insecure && k.Database.URL != "", insecure, insecure && k.Push.Listen != ""
			return f.run(cmd, config.Source{Kea: &k})
		},
	}
	f.addFlags(c, "1h with --leases or --database, else 1m, or less often where that would cost Kea much")
	fl := c.Flags()
	fl.StringArrayVar(&leases, "leases", nil, "Kea's lease file, to follow or, with --once, to read")
	fl.StringVar(&k.Database.URL, "database", "", "Kea's SQL database, to follow: postgres://USER@HOST/DATABASE, or mysql://… for MariaDB and MySQL")
	fl.StringVar(&k.Database.PasswordFile, "database-password-file", "", "file with the password for --database")
	fl.StringVar(&k.Control.URL, "control", "", "Kea's command API: unix:PATH of its socket, or an http:// or https:// URL")
	fl.StringVar(&k.Push.Listen, "push", "", "address to listen on as a backup peer of Kea's HA hook, host:port")
	fl.BoolVar(&k.Push.Early, "push-early", false, "answer Kea before the cluster has a change: faster, but only for wait-backup-ack false")
	fl.BoolVar(&insecure, "insecure", false, "the network is trusted: beyond loopback allow --push, --control with http://, and --database without a checked certificate")
	fl.StringVar(&k.Config, "kea-config", "", "Kea's configuration file, whose subnets and shared networks become links")
	fl.BoolVar(&k.IPv4, "ipv4", false, "it is the DHCPv4 server; needed only without a file, if --control is missing or a control agent for both servers")
	fl.BoolVar(&j.Once, "once", false, "read the lease files once, then end; leases of the source that they lack are removed")
	fl.BoolVar(&j.Shift, "shift-times", false, "with --once: replay an old file as if its newest transaction were now")
	fl.DurationVar(&j.GiveUp, "give-up", time.Minute, "with --once: end with an error when no node has accepted anything for this long; 0 tries forever")
	fl.BoolVarP(&j.Quiet, "quiet", "q", false, "with --once: show no progress, and print only warnings and errors")
	c.MarkFlagsOneRequired("leases", "database", "control", "push")
	return c
}
