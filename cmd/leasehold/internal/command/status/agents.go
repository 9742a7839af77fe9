package status

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// agentObject is an agent's report in JSON. Times are in milliseconds. A value is null if the event never happened, or is not measured.
type agentObject struct {
	Instance       string  `json:"instance"`
	Connected      bool    `json:"connected"`
	ReportAgeMS    uint64  `json:"report_age_ms"`
	LagMS          uint64  `json:"lag_ms"`
	ChangeAgeMS    *uint64 `json:"change_age_ms"`
	ResyncAgeMS    *uint64 `json:"resync_age_ms"`
	RefusedChanges uint64  `json:"refused_changes"`
	RefusedRecords uint64  `json:"refused_records"`
	AgentSkewMS    int64   `json:"agent_skew_ms"`
	ServerSkewMS   *int64  `json:"server_skew_ms"`
	Trouble        string  `json:"trouble"`
	Host           string  `json:"host,omitempty"`
	MaintenanceMS  int64   `json:"maintenance_ms,omitempty"` // since 1970
	PairState      string  `json:"pair_state,omitempty"`
	Version        string  `json:"version,omitempty"`
}

func agentsJSON(s *adminv1.Source) []agentObject {
	out := []agentObject{}
	for _, a := range s.GetAgents() {
		out = append(out, agentObject{Instance: a.GetInstance(), Connected: a.GetConnected(), ReportAgeMS: a.GetReportAgeMs(), LagMS: a.GetLagMs(),
			ChangeAgeMS: a.ChangeAgeMs, ResyncAgeMS: a.ResyncAgeMs, RefusedChanges: a.GetRefusedChanges(),
			RefusedRecords: a.GetRefusedRecords(), AgentSkewMS: a.GetAgentSkewMs(), ServerSkewMS: a.ServerSkewMs, Trouble: a.GetTrouble(),
			Host: a.GetHost(), MaintenanceMS: a.GetMaintenanceMs(), PairState: a.GetPairState(), Version: a.GetVersion()})
	}
	return out
}

// printAgents prints the agents' reports as a second table, if there are any.
func printAgents(w io.Writer, r *adminv1.SourcesResponse) error {
	var rows [][]string
	missing, paired := false, false
	for _, s := range r.GetSources() {
		missing = missing || len(s.GetAgents()) == 0
		for _, a := range s.GetAgents() {
			state := agentState(a)
			unknown := r.GetAgentsMissing() != "" && a.GetMaintenanceMs() == 0
			if unknown {
				state = "not known"
			}
			if unknown || a.GetMaintenanceMs() != 0 && !a.GetConnected() { // there is no report from this agent
				rows = append(rows, []string{s.GetName(), a.GetInstance(), state, "-", "-", "-", "-", "-", "-", "-", "-", "-"})
				continue
			}
			if mayStillReconnect(a, r.GetLeadingMs()) {
				missing, state = true, "not back yet"
			}
			pair := "-"
			if a.GetConnected() && a.GetPairState() != "" {
				pair, paired = a.GetPairState(), true
			}
			rows = append(rows, []string{s.GetName(), a.GetInstance(), state, formatDuration(a.GetLagMs()), formatEventAge(a.ChangeAgeMs, a), formatEventAge(a.ResyncAgeMs, a),
				fmt.Sprintf("%d+%d", a.GetRefusedChanges(), a.GetRefusedRecords()), formatSkew(&a.AgentSkewMs), formatSkew(a.ServerSkewMs), orDash(a.GetVersion()), pair, orDash(a.GetTrouble())})
		}
	}
	if len(rows) > 0 {
		fmt.Fprintln(w)
		head := []string{"SOURCE", "AGENT", "STATE", "LAG", "LAST CHANGE", "LAST RESYNC", "REFUSED", "SKEW", "SERVER SKEW", "VERSION", "PAIR", "TROUBLE"}
		if at := slices.Index(head, "PAIR"); !paired {
			head = slices.Delete(head, at, at+1)
			for i, row := range rows {
				rows[i] = slices.Delete(row, at, at+1)
			}
		}
		if err := cli.PrintTable(w, head, rows); err != nil {
			return err
		}
	}
	if led := r.GetLeadingMs(); missing && led > 0 && led < agentReconnectMS {
		terminal.Fprintf(w, "\nThe cluster has had its leader for only %s: agents that are missing here may still reconnect\n", formatDuration(led))
	}
	if why := r.GetAgentsMissing(); why != "" {
		terminal.Fprintf(w, "\nWhat agents report is not known: %s\n", why)
	}
	return nil
}

// agentReconnectMS is how long agents may take to reconnect to a new leader. They retry at least every five seconds, and may need five more
// to notice that a machine is off.
const agentReconnectMS = 15_000

// mayStillReconnect reports whether an agent may be disconnected only because the leader has just changed. leading is how long the new leader has
// led, in milliseconds.
func mayStillReconnect(a *adminv1.Agent, leading uint64) bool {
	return !a.GetConnected() && leading > 0 && leading < agentReconnectMS && a.GetReportAgeMs() >= leading
}

// agentSilentMS is how long a connected agent may send no report before it is shown as silent. It is several times the interval between reports.
const agentSilentMS = 30_000

// agentState returns the text for an agent in the STATE column of `leasehold sources`. If the agent is gone or silent, the text says for how long.
func agentState(a *adminv1.Agent) string {
	switch heard := formatDuration(a.GetReportAgeMs()); {
	case a.GetMaintenanceMs() != 0:
		return "in maintenance"
	case !a.GetConnected():
		return "gone for " + heard
	case a.GetReportAgeMs() > agentSilentMS:
		return "silent for " + heard
	default:
		return "connected"
	}
}

// formatEventAge formats how long ago an event happened at an agent. ms is the event's age in the agent's report, so the age of the report
// is added.
func formatEventAge(ms *uint64, a *adminv1.Agent) string {
	if ms == nil {
		return "never"
	}
	return formatDuration(*ms+a.GetReportAgeMs()) + " ago"
}

// formatDuration formats a duration in milliseconds for the table of agents.
func formatDuration(ms uint64) string {
	d := time.Duration(min(ms, 1<<52)) * time.Millisecond
	if d >= 10*time.Second {
		d = d.Round(time.Second)
	}
	return d.String()
}

// formatSkew formats a clock difference in milliseconds. It returns a dash if the difference is not measured.
func formatSkew(ms *int64) string {
	if ms == nil {
		return "-"
	}
	return fmt.Sprintf("%+.3fs", float64(*ms)/1000)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
