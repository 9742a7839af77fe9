package ui

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// poolBar returns a cell with a bar that shows how full a pool is. The bar's colour shows the severity for that level of use.
func poolBar(used float64) cell {
	c := percent(used)
	c.Tone = diagnose.PoolSeverity(used)
	return c
}

// fullestPools returns the table of the fullest pools, for the overview page.
func fullestPools(counts *adminv1.LeaseCounts) *table {
	t := &table{Title: "Fullest pools", Remark: link("All links", "links"), Head: []string{"Link", "Pool", "Kind", "Used"}, labels: map[string]string{"Pool": ""}, Plain: true,
		Empty: "No source has named a pool that is in use."}
	pools := counts.GetLinkPools()
	for _, p := range pools[:min(len(pools), cardRows)] {
		t.add(link(cmp.Or(p.GetName(), p.GetPrefix()), "links?filter="+url.QueryEscape(p.GetPrefix())), ident(cmp.Or(strings.Join(p.GetPools(), " "), p.GetPrefix())),
			dim(diagnose.PoolKind(p)), poolBar(p.GetUsed()))
	}
	return t
}

func linksTable(links []*adminv1.LinkCount) *table {
	t := &table{Title: "Links", Head: []string{"Link", "Name", "Leases", "Without relay data", "Prefix pools", "Fullest pool", "In use"},
		labels: map[string]string{"Prefix pools": "Pools", "Fullest pool": "Fullest", "Without relay data": ""}}
	for _, l := range links {
		used, pools := cell{Class: "number"}, ident(strings.Join(l.GetPools(), " "))
		if len(l.GetPools())+len(l.GetPoolUse()) > 0 {
			used = poolBar(l.GetPoolUsed())
		}
		var all, use []string
		for _, p := range l.GetPoolUse() {
			all, use = append(all, strings.Join(p.GetPools(), " ")), append(use, diagnose.PoolUse(p))
		}
		if len(all) > 0 { // in JSON and CSV, this column has only the prefix pools
			pools.Text, pools.value = stacked(all...).Text, pools.Text
			pools.Stacked = true
		}
		if l.GetWithoutRelayData() > 0 {
			delete(t.labels, "Without relay data")
		}
		t.add(ident(l.GetPrefix()).withLink(linkHref(l.GetPrefix())), text(cmp.Or(l.GetName(), strings.Join(l.GetLabels(), ", "))), count(l.GetLeases()),
			count(l.GetWithoutRelayData()), pools, used, stacked(use...))
	}
	return t
}

// linksPage lists the links, those with the fullest pools first.
func (s *Server) linksPage(r *request) *page {
	links, err := s.cluster.links.get(r.ctx, s.cluster, func(ctx context.Context, call *cli.AdminCall) ([]*adminv1.LinkCount, error) {
		return nodeclient.CountLinks(ctx, call, "")
	})
	if err != nil {
		return failedPage(r, err)
	}
	p, t := &page{}, linksTable(links)
	t.Empty = "Links appear when an agent has sent its server's subnets or leases."
	p.Verdict = newVerdict(p.addFindings(r, problemsAbout(diagnose.Pool, diagnose.Link)), formatCount(len(links), "link", "links"), "Those with the fullest pools come first. Counts may be a minute old.")
	if len(links) == 0 {
		p.Verdict.State = unknown
	}
	p.doubtWithoutLeader(r)
	p.addList(r, t)
	return p
}

func linkHref(prefix string) string { return "link?prefix=" + url.QueryEscape(prefix) }

// linkPage shows one link, and whether its clients renew.
func (s *Server) linkPage(r *request) *page {
	prefix := r.query.Get("prefix")
	call, err := s.cluster.newCall()
	var links []*adminv1.LinkCount
	if err == nil && prefix != "" {
		links, err = nodeclient.CountLinks(r.ctx, call, prefix)
	}
	if err != nil {
		return failedPage(r, err)
	}
	if len(links) == 0 {
		return &page{Verdict: newVerdict(unknown, "No link is called "+prefix, "A link is called by its first prefix."),
			Actions: []cell{link("All links", "links")}, status: http.StatusNotFound}
	}
	p := &page{Charts: renewalCharts(links[0].GetRenewals()), Tables: []*table{linksTable(links)},
		Actions: []cell{link("Show its leases", "search?q="+url.QueryEscape(prefix)), link("All links", "links")}}
	stalls := r.view.overview.GetRelays().GetRenewals().GetStalls()
	is := p.addFindings(r, func(f *diagnose.Finding) bool {
		return problemsAbout()(f) && (f.GetSubject() == prefix || f.GetId() == diagnose.RenewalsStopped &&
			slices.ContainsFunc(stalls, func(s *adminv1.RenewalStall) bool {
				return s.GetSubject() == f.GetSubject() && slices.Contains(s.GetLinks(), prefix)
			}))
	})
	lead := "Its pools and its renewals are checked. Counts may be a minute old."
	if links[0].GetRenewals().GetWatched() == 0 {
		lead = "Its pools are checked, but not its renewals. Counts may be a minute old."
	}
	if is == good && (links[0].GetRenewals().GetWatched() == 0 || slices.ContainsFunc(stalls, listsOnlySome)) {
		is = unknown
	}
	names := slices.Compact([]string{links[0].GetName(), prefix}) // a link's name may equal its prefix; then show it only once
	p.Verdict = newVerdict(is, strings.TrimSpace(strings.Join(names, " ")), lead)
	p.doubtWithoutLeader(r)
	return p
}

// listsOnlySome reports whether a stall has more links than it names.
func listsOnlySome(s *adminv1.RenewalStall) bool { return int(s.GetLinkCount()) > len(s.GetLinks()) }
