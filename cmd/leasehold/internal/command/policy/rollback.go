package policy

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// VersionObject is a line of `policy history --json`.
type VersionObject struct {
	Version   uint64 `json:"version"`
	Author    string `json:"author"`
	ChangedMS int64  `json:"changed_ms"`
	Summary   string `json:"summary"`
}

func historyCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "history",
		Short: "List the last versions of the policy, with author and time",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, r, err := fetchPolicy(cmd.Context(), &call, &adminv1.GetPolicyRequest{History: true})
			if err != nil {
				return err
			}
			var rows [][]string
			for _, v := range r.GetHistory() {
				changed := "-"
				if v.GetChangedMs() != 0 {
					changed = time.UnixMilli(v.GetChangedMs()).UTC().Format(time.RFC3339)
				}
				if !call.JSON {
					rows = append(rows, []string{fmt.Sprint(v.GetVersion()), changed, cmp.Or(v.GetAuthor(), "-"), cmp.Or(v.GetSummary(), "-")})
				} else if err := cli.PrintJSON(cmd.OutOrStdout(), VersionObject{v.GetVersion(), v.GetAuthor(), v.GetChangedMs(), v.GetSummary()}); err != nil {
					return err
				}
			}
			if call.JSON {
				return nil
			}
			return cli.PrintTable(cmd.OutOrStdout(), []string{"VERSION", "CHANGED", "BY", "CHANGE"}, rows)
		},
	}
	call.Flags(c)
	return c
}

func rollbackCommand() *cobra.Command {
	var call cli.AdminCall
	var dryRun, force bool
	c := &cobra.Command{
		Use:   "rollback [VERSION]",
		Short: "Roll back to a former version of the policy",
		Long: "Store a former version of the policy as the newest one. Without VERSION, this takes back the last change, also if that was a\n" +
			"rollback. `leasehold policy history` lists the versions. The command is refused if it would shut out requestors that are in use.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := versionRequest(args)
			if err != nil {
				return err
			}
			current, _, err := fetchPolicy(cmd.Context(), &call, &adminv1.GetPolicyRequest{})
			if err != nil {
				return err
			}
			if request.Version == nil {
				request.Version = new(max(current.Version, 1) - 1)
			}
			p, _, err := fetchPolicy(cmd.Context(), &call, request)
			if err != nil {
				return err
			}
			p.Version = current.Version
			_, err = replacePolicy(cmd, &call, p, &adminv1.ChangePolicyRequest{Force: force, Rollback: true}, dryRun)
			return err
		},
	}
	call.ChangeFlags(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the difference and change nothing; fails if the version would be refused")
	c.Flags().BoolVar(&force, "force", false, "also if this shuts out requestors that are in use")
	return c
}

// versionRequest builds the request for the policy version that args names. Without an argument, the request is for the current version.
func versionRequest(args []string) (*adminv1.GetPolicyRequest, error) {
	if len(args) == 0 {
		return &adminv1.GetPolicyRequest{}, nil
	}
	version, err := strconv.ParseUint(args[0], 10, 64)
	if err != nil {
		return nil, fmt.Errorf("version %q: want a number that `leasehold policy history` lists", args[0])
	}
	return &adminv1.GetPolicyRequest{Version: &version}, nil
}
