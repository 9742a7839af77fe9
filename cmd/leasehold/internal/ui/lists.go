package ui

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/relays"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func linksTable(links []*adminv1.LinkCount) *table {
	t := &table{Title: "Links", Head: []string{"Link", "Name", "Leases", "Without relay data", "Prefix pools", "Fullest pool"}}
	for _, l := range links {
		used := cell{Class: "number"}
		if len(l.GetPools()) > 0 {
			used = percent(l.GetPoolUsed())
		}
		t.add(ident(l.GetPrefix()).to("search?q="+url.QueryEscape(l.GetPrefix())), text(strings.Join(l.GetLabels(), ", ")), count(l.GetLeases()), count(l.GetWithoutRelayData()),
			ident(strings.Join(l.GetPools(), " ")), used)
	}
	return t
}

// links lists the links, those with the fullest pools first.
func (s *Server) links(r *request) *page {
	links, err := s.cluster.links.get(r.ctx, s.cluster, relays.AskLinks)
	if err != nil {
		return unanswered(err)
	}
	p, t := &page{}, linksTable(links)
	t.Empty = "Links appear when an agent has sent its server's subnets or leases."
	p.Verdict = newVerdict(p.show(r, troubling(diagnose.Pool)), some(len(links), "link", "links"), "Those with the fullest pools of prefixes come first. Counts may be a minute old.")
	if len(links) == 0 || p.Verdict.State == good && r.view.overview.GetStatus().GetLeader() == "" {
		p.Verdict.State = unknown
	}
	p.addList(r, t)
	return p
}

// listVerdict says how many rows of a list are well. Its state is that of the worst.
func listVerdict(t *table, one, many, lead string) verdict {
	if troubleFirst(t.Rows); len(t.Rows) == 0 {
		return newVerdict(unknown, "No "+one+" is known", lead)
	}
	well := countFunc(t.Rows, func(row []cell) bool { return row[0].State == good })
	return newVerdict(t.Rows[0][0].State, soMany(well, len(t.Rows), one, many)+" well", lead)
}

func (s *Server) sources(r *request) *page {
	o, p := r.view.overview, &page{}
	p.show(r, func(f *diagnose.Finding) bool { return f.GetAbout() == diagnose.Source })
	t := &table{Title: "Sources", Head: []string{"Source", "State", "Leases", "Agents", "Lag", "Last news", "Last full list"},
		Empty: "No agent has fed this cluster. On a DHCP server's machine, leasehold doctor says why."}
	if why := o.GetSources().GetAgentsMissing(); why != "" {
		t.Below = "How the agents are is not known: " + text(why).Text
	}
	since := func(ms int64) cell {
		if ms == 0 {
			return dim("never")
		}
		return dim(ago(o.GetStatus().GetClockMs() - ms))
	}
	for _, x := range o.GetSources().GetSources() {
		var agents []string
		var lag uint64
		for _, a := range x.GetAgents() {
			agents, lag = append(agents, a.GetInstance()+map[bool]string{false: " (gone)"}[a.GetConnected()]), max(lag, a.GetLagMs())
		}
		is, how := sourceState(o, x)
		if is == good {
			how = map[bool]string{true: "sends all its leases", false: "sends news"}[x.GetResyncing()]
		}
		t.add(text(x.GetName()).is(is), state(is, how), count(x.GetBindings()), text(strings.Join(agents, ", ")),
			cell{Text: diagnose.Span(time.Duration(min(lag, math.MaxUint32)) * time.Millisecond), Class: "number"}, since(x.GetLastBatchMs()), since(x.GetLastResyncMs()))
	}
	p.Verdict = listVerdict(t, "source", "sources", "A source is a DHCP server, or a pair of them. Its agent sends its leases.")
	p.addList(r, t)
	return p
}

func (s *Server) nodes(r *request) *page {
	o, p := r.view.overview, &page{}
	p.show(r, func(f *diagnose.Finding) bool {
		return f.GetAbout() == diagnose.Node || f.GetAbout() == diagnose.Cluster && f.GetSeverity() != note
	})
	t := &table{Title: "Nodes", Head: []string{"Node", "State", "Role", "Address", "Leases", "Applied entries", "Running for", "Disk free", "Version"}}
	for _, n := range slices.Concat(o.GetStatus().GetNodes(), o.GetStatus().GetFounding().GetNodes()) {
		is, how := nodeState(o, n)
		none := cell{Class: "number"}
		row := []cell{text(n.GetName()).is(is), state(is, how), text(strings.TrimSuffix(n.GetState(), "unreachable")), ident(n.GetGrpcAddress()), none, none, none, none, text(n.GetVersion())}
		if answers(n) {
			row[4], row[5] = count(n.GetBindings()), count(n.GetAppliedIndex())
		}
		for _, f := range o.GetFacts() {
			if f.GetName() == n.GetName() {
				row[6].Text, row[7].Text = diagnose.Span(time.Duration(f.GetUptimeMs())*time.Millisecond), number(f.GetDiskFree()>>20)+" MiB"
			}
		}
		t.add(row...)
	}
	p.Verdict = listVerdict(t, "node", "nodes", "Leader: "+cmp.Or(o.GetStatus().GetLeader(), "none")+" · "+spare(o))
	p.addList(r, t)
	return p
}
