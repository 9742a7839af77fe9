package doctor

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// The exit statuses besides 0.
const (
	statusFound     = 1
	statusUnchecked = 2
)

// Command returns the command `leasehold doctor`.
func Command() *cobra.Command {
	var call cli.AdminCall
	var strict bool
	var wait time.Duration
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Troubleshoot: find out what is wrong, and what to do",
		Long: "Report what is wrong with the cluster, its sources and its relays: what it means for customers, and what to type. It needs no\n" +
			"quorum. On the machine of a node or an agent it also checks that machine, even if nothing runs. On the machine of the\n" +
			"archive it asks the archive's cluster, unless another is named.\n\n" +
			"On a router with /etc/leasehold/routes.yaml it asks the servers as `leasehold routes` does, and checks the routes, where the kernel\n" +
			"would send packets, the interfaces and the relay's port, but no packet filters. There it asks a cluster only if one is named.\n\n" +
			"Exit status: 0 if nothing is critical, 1 if something is, 2 if it could not ask the cluster.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			until := time.Now().Add(wait)
			for {
				last := !time.Now().Before(until)
				e := examine(cmd.Context(), &call, last)
				if code := e.exitStatus(strict); code == 0 || last || cmd.Context().Err() != nil {
					if err := e.print(cmd.OutOrStdout(), call.JSON); err != nil || code == 0 {
						return err
					}
					return cli.ExitStatus{Code: code}
				}
				select {
				case <-time.After(time.Second):
				case <-cmd.Context().Done():
				}
			}
		},
	}
	call.Flags(c)
	call.Flag.Agent = true
	c.Flags().BoolVar(&strict, "strict", false, "exit with status 1 for warnings too, while a node restarts, and while the cluster would not survive the loss of one")
	c.Flags().DurationVar(&wait, "wait", 0, "check again for this long, until the exit status would be 0; for upgrades, with --strict")
	return c
}

// examination is what one run of all checks has found.
type examination struct {
	last       bool              // whether this is the last run of the checks; with --wait, the command repeats them while a node starts
	overview   *adminv1.Overview // nil if no node answered
	routerOnly bool              // this machine was checked as a router, and has no cluster to ask
	findings   []*diagnose.Finding
	checked    []string // what was checked, as printed in the summary
}

func (e *examination) add(id string, f *diagnose.Finding) {
	e.findings = append(e.findings, diagnose.New(id, f))
}

func (e *examination) addNotChecked(subject, what, why string) {
	e.add(diagnose.NotChecked, &diagnose.Finding{Subject: subject, Title: "Not checked: " + what, Evidence: why})
}

func examine(ctx context.Context, call *cli.AdminCall, last bool) *examination {
	e := examination{last: last}
	router := e.checkRouter(ctx, router.ConfigFile())
	// The package installs an example of a node's configuration, even on a machine that runs only a router or an archive. If the node's address comes only
	// from that example, the user has not named a cluster.
	example := isPackagedExample(cli.NodeFile())
	isNamed := call.Flag.Unnamed() == "" && !(example && call.Flag.OwnNode())
	archive := useArchive(call.Flag, archiveFile, isNamed)
	e.routerOnly = router && !archive && !isNamed
	var err error
	if !e.routerOnly {
		e.overview, err = nodeclient.GetOverview(ctx, call, 0)
	}
	if !example || !router && !archive {
		e.checkNode(ctx, cli.NodeFile())
	}
	e.checkAgent(ctx, cli.AgentFile())
	if err != nil {
		e.add(diagnose.ClusterUnreachable, &diagnose.Finding{Title: "No node of the cluster answers", Evidence: err.Error()})
	} else if !e.routerOnly {
		e.addClusterFindings()
	}
	diagnose.Sort(e.findings)
	return &e
}

// addClusterFindings adds the findings that the cluster has reported, and a note for each check that it could not do.
func (e *examination) addClusterFindings() {
	o := e.overview
	e.findings = append(e.findings, o.GetFindings()...)
	e.checked = append(e.checked, binding.FormatCount(len(o.GetStatus().GetNodes()), "node", "nodes"))
	if o.GetNode() == "" {
		e.addNotChecked(diagnose.Cluster, "relays, disks and certificates", "this machine has only an agent's certificate")
		return
	}
	if diagnose.HasOldState(o) {
		e.add(diagnose.NotChecked, &diagnose.Finding{Subject: diagnose.Cluster, Title: "Not checked: sources and relays",
			Evidence: "the leases of " + o.GetNode() + " are not up to date", Cure: "Ask another node, with --cluster HOST."})
		return
	}
	e.checked = append(e.checked, binding.FormatCount(len(o.GetSources().GetSources()), "source", "sources"), theRelays)
	if r := o.GetRelays().GetRenewals(); r.GetWatched() > 0 {
		e.checked = append(e.checked, diagnose.WatchedRenewals(r))
	}
	if why := o.GetSources().GetAgentsMissing(); why != "" {
		e.addNotChecked(diagnose.Cluster, "the agents", why)
	}
	if len(o.GetStopping()) > 0 {
		e.addNotChecked(diagnose.Cluster, strings.Join(o.GetStopping(), ", "), "stopped in order less than a minute ago, as for a restart")
	}
}

func (e *examination) exitStatus(strict bool) int {
	bad := slices.ContainsFunc(e.findings, func(f *diagnose.Finding) bool {
		return f.GetId() != diagnose.ClusterUnreachable && (f.GetSeverity() == diagnose.Critical || strict && f.GetSeverity() == diagnose.Warning)
	})
	switch {
	case bad || strict && e.findWeakness() != "":
		return statusFound
	case e.overview == nil && !e.routerOnly:
		return statusUnchecked
	}
	return 0
}

// findWeakness returns why no further node should be stopped now, or "". In its first minute, that is no finding.
func (e *examination) findWeakness() string {
	status := e.overview.GetStatus()
	if err := diagnose.CheckRedundancy(status); err != nil && diagnose.WantsRedundancy(status) {
		return err.Error()
	}
	for _, n := range status.GetNodes() {
		if !n.GetReady() {
			return n.GetName() + " is not ready"
		}
	}
	return ""
}

// theRelays is in the list of what was checked if a cluster has answered.
const theRelays = "the relays"

func (e *examination) print(w io.Writer, asJSON bool) error {
	if asJSON {
		for _, f := range diagnose.Objects(e.findings) {
			if err := cli.PrintJSON(w, f); err != nil {
				return err
			}
		}
		return nil
	}
	count := map[string]int{}
	for _, f := range e.findings {
		count[f.GetSeverity()]++
	}
	verdict := "Nothing is wrong."
	if count[diagnose.Critical]+count[diagnose.Warning] > 0 {
		verdict = fmt.Sprintf("%d critical, %s.", count[diagnose.Critical], binding.FormatCount(count[diagnose.Warning], "warning", "warnings"))
	} else if slices.ContainsFunc(e.findings, diagnose.MayConcernCustomers) {
		verdict = "No fault is proven, but read the notes: they may concern customers."
	} else if weakness := e.findWeakness(); weakness != "" {
		verdict = "No fault is proven yet, but " + weakness + "."
	} else if r := e.overview.GetRelays(); r != nil && r.GetCounts() == nil {
		verdict = "No fault is seen, but the node has not counted its leases yet: ask again."
	} else if slices.ContainsFunc(e.findings, func(f *diagnose.Finding) bool {
		return f.GetId() == diagnose.RelayQuiet || f.GetSubject() == routesUnit
	}) {
		verdict = "No fault is seen." // a router always has a note of what was not checked
	}
	if len(e.checked) > 0 {
		verdict += " Checked: " + strings.Join(e.checked, ", ") + "."
	}
	if count[diagnose.Critical]+count[diagnose.Warning] == 0 && slices.Contains(e.checked, theRelays) {
		verdict += " The cluster cannot check whether routers deliver packets."
	}
	_, err := fmt.Fprintln(w, verdict)
	diagnose.Print(w, e.findings)
	return err
}
