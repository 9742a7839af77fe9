package ui

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
)

// listVerdict sorts the table's rows, worst first, and returns the page's summary. The summary counts the healthy rows, and has the state of the worst row.
func listVerdict(t *table, one, many, lead string) verdict {
	if sortWorstFirst(t.Rows); len(t.Rows) == 0 {
		return newVerdict(unknown, "No "+one+" is known", lead)
	}
	well := countFunc(t.Rows, func(row []cell) bool { return row[0].State == good })
	return newVerdict(t.Rows[0][0].State, formatNOfAll(well, len(t.Rows), one, many)+" well", lead)
}

func (s *Server) sourcesPage(r *request) *page {
	o, p := r.view.overview, &page{}
	p.addFindings(r, func(f *diagnose.Finding) bool { return f.GetAbout() == diagnose.Source })
	t := &table{Title: "Sources", Head: []string{"Source", "State", "Leases", "Agents", "Lag", "Last news", "Last full list", "Version"}, labels: map[string]string{"Last news": "Last update"},
		Empty: "No agent has fed this cluster. On a DHCP server's machine, leasehold doctor says why."}
	if why := o.GetSources().GetAgentsMissing(); why != "" {
		t.Below = "How the agents are is not known: " + text(why).Text
		t.Empty = "This node knows no sources, and cannot ask a leader."
	}
	measured := o.GetSources().GetAgentsMissing() == ""
	since := func(ms int64) cell {
		if ms == 0 {
			return dim("never")
		}
		return dim(formatAge(o.GetStatus().GetClockMs() - ms))
	}
	for _, x := range o.GetSources().GetSources() {
		var agents, versions []string
		var lags []uint64
		for _, a := range x.GetAgents() {
			name := a.GetInstance()
			switch {
			case a.GetMaintenanceMs() != 0:
				name += " (in maintenance)"
			case !a.GetConnected() && measured:
				name += " (gone)"
			case a.GetPairState() != "":
				name += " (" + a.GetPairState() + ")"
			}
			if a.GetConnected() { // the lag of a disconnected agent is not measured
				lags = append(lags, a.GetLagMs())
			}
			agents, versions = append(agents, name), append(versions, cmp.Or(a.GetVersion(), "-"))
		}
		is, how := sourceState(o, x)
		if is == good {
			how = map[bool]string{true: "sends all its leases", false: "connected"}[x.GetResyncing()]
		}
		behind := cell{Class: "number"}
		if measured && len(lags) > 0 {
			behind.Text = diagnose.Span(time.Duration(min(slices.Max(lags), math.MaxUint32)) * time.Millisecond)
		}
		t.add(text(x.GetName()).withState(is), stateCell(is, how), count(x.GetBindings()), perAgent(agents),
			behind, since(x.GetLastBatchMs()), since(x.GetLastResyncMs()), perAgent(versions))
	}
	p.Verdict = listVerdict(t, "source", "sources", "A source is a DHCP server, or a pair of them. Its agent sends its leases.")
	p.addList(r, t)
	return p
}

// perAgent returns a cell with one line for each agent. In JSON and CSV, the lines are joined with commas.
func perAgent(lines []string) cell {
	c := stacked(lines...)
	c.value = text(strings.Join(lines, ", ")).Text
	return c
}

func (s *Server) nodesPage(r *request) *page {
	o, p := r.view.overview, &page{}
	p.addFindings(r, func(f *diagnose.Finding) bool {
		return f.GetAbout() == diagnose.Node || f.GetAbout() == diagnose.Cluster && f.GetSeverity() != note
	})
	t := &table{Title: "Nodes", Head: []string{"Node", "State", "Role", "Address", "Leases", "Applied entries", "Running for", "Disk free", "Version", "Relays"}}
	for _, n := range slices.Concat(o.GetStatus().GetNodes(), o.GetStatus().GetFounding().GetNodes()) {
		is, how := nodeState(o, n)
		none := cell{Class: "number"}
		row := []cell{text(n.GetName()).withState(is), stateCell(is, how), text(strings.TrimSuffix(n.GetState(), "unreachable")), ident(n.GetGrpcAddress()), none, none, none, none, text(n.GetVersion()), none}
		if isReachable(n) {
			row[4], row[5], row[9] = count(n.GetBindings()), count(n.GetAppliedIndex()), count(uint64(r.view.counts.byNode[n.GetName()]))
		}
		for _, f := range o.GetFacts() {
			if f.GetName() == n.GetName() {
				row[6].Text, row[7].Text = diagnose.Span(time.Duration(f.GetUptimeMs())*time.Millisecond), formatDiskSpace(f.GetDiskFree())
				row[7].value = formatNumber(f.GetDiskFree()>>20) + " MiB" // JSON and CSV always use MiB
			}
		}
		t.add(row...)
	}
	p.Verdict = listVerdict(t, "node", "nodes", "Leader: "+cmp.Or(o.GetStatus().GetLeader(), "none")+" · "+describeRedundancy(o))
	p.addList(r, t)
	return p
}

// formatDiskSpace formats a size in MiB or GiB.
func formatDiskSpace(octets uint64) string {
	if octets >= 10<<30 {
		return formatNumber(octets>>30) + " GiB"
	}
	return formatNumber(octets>>20) + " MiB"
}
