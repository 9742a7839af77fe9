package policy

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Command returns the command `leasehold policy`.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use:   "policy",
		Short: "Show or change the access rules: who may ask, and what they see",
		Long: "The cluster has one policy, which says who may ask and what they see. Every node obeys it, in addition to the stanzas in\n" +
			"its own file. To add one relay, `leasehold relays add` is enough. docs/policy.md lists all that a policy can say.",
	}
	c.AddCommand(getCommand(), applyCommand(), historyCommand(), rollbackCommand(), importCommand())
	return c
}

// Object is what `policy get --json` prints.
type Object struct {
	config.Policy
	Author    string `json:"author"`
	ChangedMS int64  `json:"changed_ms"`
}

func getCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "get [VERSION]",
		Short: "Print the cluster's policy, or a former version of it, as YAML",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := versionRequest(args)
			if err != nil {
				return err
			}
			p, r, err := fetchPolicy(cmd.Context(), &call, request)
			if err != nil {
				return err
			}
			if call.JSON {
				return cli.PrintJSON(cmd.OutOrStdout(), Object{p, r.GetAuthor(), r.GetChangedMs()})
			}
			text, err := policydoc.ToYAML(p)
			if err != nil {
				return err
			}
			terminal.Fprintf(cmd.OutOrStdout(), "# The cluster's policy%s. Change it, keep its version, and run: leasehold policy apply FILE\n", policydoc.DescribeLastChange(r.GetAuthor(), r.GetChangedMs()))
			_, err = cmd.OutOrStdout().Write(text)
			return err
		},
	}
	call.Flags(c)
	return c
}

func applyCommand() *cobra.Command {
	var call cli.AdminCall
	var dryRun, force bool
	c := &cobra.Command{
		Use:   "apply FILE",
		Short: "Replace the cluster's policy by a file",
		Long: "Replace the cluster's policy by a file, as `leasehold policy get` prints it, and show the difference. The file is refused if\n" +
			"the policy has changed since the version in it, if it would shut out requestors that are in use, if a relay would lose\n" +
			"leases, or if it leaves nobody. A file without a version, as from git, replaces any version.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := config.LoadPolicyToApply(args[0])
			if err != nil {
				return err
			}
			hasVersion := p.Version != config.NoVersion
			version, err := replacePolicy(cmd, &call, p, &adminv1.ChangePolicyRequest{AnyVersion: force || !hasVersion, Force: force}, dryRun)
			if err != nil {
				return err
			}
			if hasVersion && !dryRun && !call.JSON && version != p.Version {
				terminal.Fprintf(cmd.OutOrStdout(), "before you change %s again, write \"version: %d\" in it\n", args[0], version)
			}
			return nil
		},
	}
	call.ChangeFlags(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the difference and change nothing; fails if the file would be refused")
	c.Flags().BoolVar(&force, "force", false, "also if the file was made from another version, shuts out requestors in use, takes leases from a relay, or lifts a relay's restriction")
	return c
}

func importCommand() *cobra.Command {
	var call cli.AdminCall
	var dryRun bool
	c := &cobra.Command{
		Use:   "import",
		Short: "Move the access rules (stanzas) of the nodes' files into the cluster's policy",
		Long: "Copy requestors, relay_data and sensitive_options from the files of all nodes into the cluster's policy. All nodes must run.\n" +
			"Then delete these keys from the files: as long as a file has a stanza, it counts on that node.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			files, err := AskFiles(cmd.Context(), &call)
			if err != nil {
				return err
			}
			all, err := policydoc.JoinFiles(files)
			if err != nil {
				return err
			}
			r, err := Edit(cmd.Context(), &call, dryRun, func(p *config.Policy) error {
				*p = policydoc.Merge(*p, all)
				return nil
			})
			if err != nil {
				return err
			}
			if err := printChange(cmd, &call, r, dryRun); err != nil || dryRun || call.JSON || len(policydoc.Diff(config.Policy{}, all)) == 0 {
				return err
			}
			_, err = io.WriteString(cmd.OutOrStdout(), "now delete requestors, relay_data and sensitive_options from each node's file, and run there: systemctl reload leasehold\n")
			return err
		},
	}
	call.ChangeFlags(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the difference and change nothing")
	return c
}
