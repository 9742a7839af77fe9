package diagnose

import (
	"fmt"
	"strings"
)

// Metric is the gauge that has the findings of a node.
const Metric = "leasehold_finding"

// RouterMetric is the gauge that has the findings of `leasehold routes`.
const RouterMetric = "leasehold_routes_finding"

// AlertName is the name of a rule's alert: LeaseholdRelayRefused.
func (r *Rule) AlertName() string {
	name := "Leasehold"
	for word := range strings.SplitSeq(r.ID, "-") {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name
}

// Reference is the page that lists all rules, in Markdown.
func Reference() string {
	var b strings.Builder
	b.WriteString("# Findings\n\nWhat `leasehold doctor` and `leasehold status` can report. *Critical* means that customers are affected. " +
		"A *note* is never an alert, and `status` leaves it out. [Monitoring](../monitoring.md) sets up the alerts.\n")
	for _, r := range Rules() {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n- Severity: %s\n- Effect: %s\n- What to do: %s", r.ID, r.Means, r.Severity, r.Effect, r.Cure)
		for _, command := range r.Commands {
			fmt.Fprintf(&b, " `%s`", command)
		}
		switch b.WriteString("\n"); {
		case r.byRouter():
			fmt.Fprintf(&b, "- Alert: `%s`, after %s, from the metrics of `leasehold routes`\n", r.AlertName(), Span(r.Alert))
		case r.Alerts() && r.Severity == Note:
			fmt.Fprintf(&b, "- Alert: `%s`, after %s as a warning\n", r.AlertName(), Span(r.Alert))
		case r.Alerts():
			fmt.Fprintf(&b, "- Alert: `%s`, after %s\n", r.AlertName(), Span(r.Alert))
		case r.Find == nil:
			b.WriteString("- Only `doctor` reports it.\n")
		}
		if len(r.HiddenBy) > 0 {
			fmt.Fprintf(&b, "- Hidden by: %s\n", strings.Join(r.HiddenBy, ", "))
		}
	}
	return b.String()
}

// AlertRules is the file of alerting rules for Prometheus.
func AlertRules() string {
	var b strings.Builder
	b.WriteString("groups:\n  - name: leasehold\n    rules:\n")
	alert := func(name, expr string, seconds int, severity, summary, description string) {
		fmt.Fprintf(&b, "      - alert: %s\n        expr: %q\n        for: %ds\n", name, expr, seconds)
		if severity != "" {
			fmt.Fprintf(&b, "        labels: {severity: %s}\n", severity)
		}
		fmt.Fprintf(&b, "        annotations:\n          summary: %q\n          description: %q\n", summary, description)
	}
	for _, r := range Rules() {
		if !r.Alerts() {
			continue
		}
		if r.byRouter() {
			alert(r.AlertName(), fmt.Sprintf("max by (cluster, instance, subject, severity) (%s{id=%q})", RouterMetric, r.ID), int(r.Alert.Seconds()), "",
				"{{ $labels.instance }}, {{ $labels.subject }}: "+r.Means,
				fmt.Sprintf("%s Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#%s.", r.Effect, r.ID))
			continue
		}
		expr := fmt.Sprintf("max by (cluster, subject, severity) (%s{id=%q})", Metric, r.ID)
		if r.About == Pool { // a full pool changes its severity with each lease that ends, which would start the alert's wait again
			expr = fmt.Sprintf("max by (cluster, subject, severity) (max_over_time(%s{id=%q}[5m]))", Metric, r.ID)
		}
		if r.Unless != "" {
			expr += " unless on (cluster) (" + r.Unless + ")"
		}
		alert(r.AlertName(), expr, int(r.Alert.Seconds()), "", "{{ $labels.subject }}: "+r.Means,
			fmt.Sprintf("%s Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#%s.", r.Effect, r.ID))
	}
	// A process that is down reports no findings, so these alerts use the metric up.
	alert("LeaseholdNodeUnscraped", `up{job="leasehold"} == 0`, 120, Warning, "{{ $labels.instance }}: Prometheus cannot read this node's metrics.",
		"The node may be down. Run `leasehold doctor` there.")
	alert("LeaseholdAgentUnscraped", `up{job="leasehold-feed"} == 0`, 120, Warning, "{{ $labels.instance }}: Prometheus cannot read this agent's metrics.",
		"The agent may be down. Run `leasehold doctor` there.")
	alert("LeaseholdRouterUnscraped", `up{job="leasehold-routes"} == 0`, 120, Warning, "{{ $labels.instance }}: Prometheus cannot read this router's metrics.",
		"If `leasehold routes` is down, new customers get no route. Run `leasehold doctor` there.")
	alert("LeaseholdClusterAbsent", `max by (cluster) (up{job="leasehold"}) == 0 or absent(up{job="leasehold"})`, 60, Critical, "Prometheus can read no node of the cluster.",
		"If no node runs, relays get no answers. No other alert of Leasehold can fire now.")
	return b.String()
}
