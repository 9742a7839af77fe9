package ui

import (
	"net/http"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
)

// rulePage explains the id of a finding.
func (s *Server) rulePage(r *request) *page {
	for _, rule := range diagnose.Rules() {
		if rule.ID != r.query.Get("id") {
			continue
		}
		t := &table{Title: "About this finding", Head: []string{"What", "Value"}, Plain: true}
		t.add(dim("Severity"), text(rule.Severity))
		t.add(dim("Effect"), text(strings.ReplaceAll(rule.Effect, "`", "")))
		t.add(dim("What to do"), text(strings.ReplaceAll(rule.Cure, "`", "")))
		for _, command := range rule.Commands {
			t.add(dim("Command"), ident(command))
		}
		if rule.Alerts() {
			t.add(dim("Alert"), text(rule.AlertName()+", after "+diagnose.Span(rule.Alert)))
		}
		p := &page{Verdict: newVerdict(note, rule.ID, rule.Means), Tables: []*table{t}}
		p.addFindings(r, func(f *diagnose.Finding) bool { return f.GetId() == rule.ID })
		return p
	}
	return &page{Verdict: newVerdict(unknown, "This page knows no such finding", "The nodes may run a newer version."), status: http.StatusNotFound}
}
