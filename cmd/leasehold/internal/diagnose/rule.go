package diagnose

import (
	"cmp"
	"slices"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// The severities of a finding.
const (
	Critical = "critical" // customers are affected
	Warning  = "warning"  // they will be, or would be after one more fault
	Note     = "note"     // worth knowing when something is wrong; never an alert
)

// What a finding is about.
const (
	Cluster = "cluster" // its subject is "cluster", too
	Node    = "node"
	Source  = "source"
	Relay   = "relay"
	Link    = "link" // its subject is the link's first prefix
	Pool    = "pool"
	Machine = "machine" // the one on which doctor runs
)

// Finding is what a rule has found.
type Finding = adminv1.Finding

// Rule is one kind of finding. A finding gets the rule's severity, effect, cure and commands unless it has its own.
type Rule struct {
	ID       string
	About    string
	Severity string
	Alert    time.Duration // how long a finding lasts before its alert fires. A note has one only if it can become a warning
	Unless   string        // optional PromQL, by cluster: the alert does not fire while this has a value
	Means    string        // when the rule finds something, for the list of all rules
	Effect   string        // on customers
	Cure     string
	Commands []string
	HiddenBy []string // rules whose findings explain this one, if they have the same subject or are about the cluster

	Find func(*adminv1.Overview) []*Finding // nil if only doctor checks the rule, on the local machine
}

// Alerts reports whether nodes or routers export the rule's findings for an alert.
func (r *Rule) Alerts() bool {
	return r.Find != nil && (r.Severity != Note || r.Alert > 0) || r.byRouter()
}

// Rules is the table of all rules, in the order in which findings of one severity are shown.
func Rules() []Rule {
	return slices.Concat(clusterRules(), serverRules(), renewalRules(), relayRules(), sourceRules(), pairRules(), countRules(), nodeRules(), backupRules(), archiveRules(), machineRules(), routerRules())
}

// Find returns the findings that follow from the facts, the worst first.
func Find(o *adminv1.Overview) []*Finding {
	type key struct{ id, subject string }
	rules, found := Rules(), map[key]bool{}
	byRule := make([][]*Finding, len(rules))
	for i, r := range rules {
		if r.Find == nil {
			continue
		}
		byRule[i] = r.Find(o)
		for _, f := range byRule[i] {
			r.fillDefaults(f)
			addSize(o, f)
			found[key{f.GetId(), f.GetSubject()}] = true
		}
	}
	var out []*Finding
	for i, r := range rules {
		for _, f := range byRule[i] {
			if !slices.ContainsFunc(r.HiddenBy, func(id string) bool { return found[key{id, f.GetSubject()}] || found[key{id, Cluster}] }) {
				out = append(out, f)
			}
		}
	}
	raiseCauses(o, out)
	Sort(out)
	return out
}

// New completes a finding of the rule with the id. It panics if there is no such rule.
func New(id string, f *Finding) *Finding {
	rules := Rules()
	rules[slices.IndexFunc(rules, func(r Rule) bool { return r.ID == id })].fillDefaults(f)
	return f
}

func (r *Rule) fillDefaults(f *Finding) {
	f.Id, f.About, f.Severity = r.ID, cmp.Or(f.GetAbout(), r.About), cmp.Or(f.GetSeverity(), r.Severity)
	f.Subject, f.Effect = cmp.Or(f.GetSubject(), r.About), cmp.Or(f.GetEffect(), r.Effect)
	if f.GetCure() == "" {
		f.Cure = r.Cure
		if f.Commands == nil {
			f.Commands = r.Commands
		}
	}
}

// Sort puts the worst findings first, and of equally bad ones those with most customers. Else it keeps their order. If renewals have stopped,
// the findings that may only follow from that come last among their equals.
func Sort(findings []*Finding) {
	stopped := slices.ContainsFunc(findings, func(f *Finding) bool { return f.GetId() == RenewalsStopped })
	rank := func(f *Finding) int {
		if stopped && followsFromStall(f) {
			return 2*Rank(f.GetSeverity()) - 1
		}
		return 2 * Rank(f.GetSeverity())
	}
	slices.SortStableFunc(findings, func(a, b *Finding) int {
		return cmp.Or(rank(b)-rank(a), cmp.Compare(b.GetCustomers(), a.GetCustomers()))
	})
}

// Rank orders severities: 3 is critical, 2 a warning, 1 a note, and 0 anything else.
func Rank(severity string) int { return slices.Index([]string{Note, Warning, Critical}, severity) + 1 }
