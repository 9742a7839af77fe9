package status

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// SourcesCommand returns the command `leasehold sources`.
func SourcesCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "sources",
		Short: "List the DHCP servers that feed the cluster, and their agents",
		Long: "List the sources that have fed the cluster and, below each, what its agents report. An agent that has gone is shown for\n" +
			"ten minutes. If it was the source's last one, it is shown until an agent feeds the source again. After a change of\n" +
			"leader an agent may be \"not back yet\" for some seconds, until it reconnects.\n\n" +
			"LAG is the age of the oldest change that the cluster has not acknowledged. REFUSED counts the changes that the cluster\n" +
			"refused and, after the plus, the DHCP server's records that could not be read: the agent's log names them. SKEW is the\n" +
			"clock of the agent's machine minus the leader's, SERVER SKEW that of the DHCP server: leases are right in any case.\n" +
			"PAIR is a Kea's state in its pair, if it has one. TROUBLE says what does not work.\n\n" +
			"If there are IPv4 sources, IN DOUBT says why nodes do not answer queries for a source's free addresses. A line below\n" +
			"the table counts the overdue leases of a source: see `leasehold sources grace`.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call.Do(cmd.Context(), func(ctx context.Context, admin adminv1.AdminClient) error {
				r, err := admin.Sources(ctx, &adminv1.SourcesRequest{})
				if err != nil {
					return err
				}
				if call.JSON {
					return cli.PrintJSON(cmd.OutOrStdout(), sourcesJSON(r))
				}
				rows, head := make([][]string, 0, len(r.GetSources())), []string{"SOURCE", "BINDINGS", "LAST NEWS", "LAST RESYNC", "RESYNCING"}
				if slices.ContainsFunc(r.GetSources(), (*adminv1.Source).GetIpv4) {
					head = append(head, "FAMILY", "IN DOUBT")
				}
				for _, s := range r.GetSources() {
					rows = append(rows, []string{s.GetName(), fmt.Sprint(s.GetBindings()), formatTime(s.GetLastBatchMs()), formatTime(s.GetLastResyncMs()),
						cli.YesNo(s.GetResyncing()), familyOf(s).String(), orDash(s.GetDoubt())}[:len(head)])
				}
				if err := cli.PrintTable(cmd.OutOrStdout(), head, rows); err != nil {
					return err
				}
				printWarnings(cmd.OutOrStdout(), r)
				switch { // on standard error, because scripts read the table
				case len(rows) == 0 && r.GetAgentsMissing() != "":
					fmt.Fprintln(cmd.ErrOrStderr(), "leasehold: this node knows no sources, and cannot ask a leader: it may still be joining. See `leasehold status`")
				case len(rows) == 0:
					fmt.Fprintln(cmd.ErrOrStderr(), "leasehold: no agent has fed this cluster yet. On the agent's machine, `systemctl status leasehold-feed` says why")
				}
				return printAgents(cmd.OutOrStdout(), r)
			})
		},
	}
	call.Flags(c)
	c.AddCommand(maintenanceCommand(), retireCommand(), forgetCommand(), graceCommand())
	return c
}

// printWarnings prints a line for each source with overdue or stale leases, or with a DHCP server that no agent watches.
func printWarnings(w io.Writer, r *adminv1.SourcesResponse) {
	for _, s := range r.GetSources() {
		if s.GetOverdue() > 0 && s.GetIncomplete() != "" {
			terminal.Fprintf(w, "\n%s: %s\n", diagnose.DescribeOverdue(s, time.Now()), s.GetIncomplete())
		}
		if n := s.GetOverdueElsewhere(); n > 0 {
			terminal.Fprintf(w, "\n%s keeps %s of other sources overdue: %s\n", s.GetName(), binding.FormatCount(n, "lease", "leases"), s.GetIncomplete())
		}
		if s.GetStale() != "" {
			terminal.Fprintf(w, "\nSome addresses of %s get no answer: %s\n", s.GetName(), s.GetStale())
		}
		if s.GetDeleted() != "" {
			terminal.Fprintf(w, "\nThe servers of %s differ: %s\n", s.GetName(), s.GetDeleted())
		}
		if s.GetUnwatched() != "" {
			terminal.Fprintf(w, "\nWarning for %s: %s\n", s.GetName(), s.GetUnwatched())
		}
	}
}

type sourceObject struct {
	Name         string `json:"name"`
	Bindings     uint64 `json:"bindings"`
	Epoch        string `json:"epoch"`
	Sequence     uint64 `json:"sequence"`
	LastBatchMS  int64  `json:"last_batch_ms"`
	LastResyncMS int64  `json:"last_resync_ms"`
	Resyncing    bool   `json:"resyncing"`
	IPv4         bool   `json:"ipv4,omitempty"`
	Doubt        string `json:"doubt,omitempty"`

	CompleteMS       int64  `json:"complete_ms,omitempty"`
	Incomplete       string `json:"incomplete,omitempty"`
	Overdue          uint64 `json:"overdue,omitempty"`
	OverdueUntilMS   int64  `json:"overdue_until_ms,omitempty"`
	OverdueElsewhere uint64 `json:"overdue_elsewhere,omitempty"`
	Unwatched        string `json:"unwatched,omitempty"`
	Stale            string `json:"stale,omitempty"`
	Deleted          string `json:"deleted,omitempty"`

	Agents []agentObject `json:"agents"`
}

type sourcesObject struct {
	Sources       []sourceObject `json:"sources"`
	AgentsMissing string         `json:"agents_missing,omitempty"` // why no agents are listed
	LeadingMS     uint64         `json:"leading_ms,omitempty"`     // how long the leader has led
}

func sourcesJSON(r *adminv1.SourcesResponse) sourcesObject {
	out := []sourceObject{}
	for _, s := range r.GetSources() {
		out = append(out, sourceObject{Name: s.GetName(), Bindings: s.GetBindings(), Epoch: fmt.Sprintf("%016x", s.GetEpoch()),
			Sequence: s.GetSequence(), LastBatchMS: s.GetLastBatchMs(), LastResyncMS: s.GetLastResyncMs(), Resyncing: s.GetResyncing(),
			IPv4: s.GetIpv4(), Doubt: s.GetDoubt(), Agents: agentsJSON(s), OverdueElsewhere: s.GetOverdueElsewhere(), Unwatched: s.GetUnwatched(), Stale: s.GetStale(),
			Deleted:    s.GetDeleted(),
			CompleteMS: s.GetCompleteMs(), Incomplete: s.GetIncomplete(), Overdue: s.GetOverdue(), OverdueUntilMS: s.GetOverdueUntilMs()})
	}
	return sourcesObject{Sources: out, AgentsMissing: r.GetAgentsMissing(), LeadingMS: r.GetLeadingMs()}
}

func familyOf(s *adminv1.Source) binding.Family {
	if s.GetIpv4() {
		return binding.IPv4
	}
	return binding.IPv6
}

// formatTime formats milliseconds since 1970 for the table of `leasehold sources`. 0 becomes "never".
func formatTime(ms int64) string {
	if ms == 0 {
		return "never"
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339)
}
