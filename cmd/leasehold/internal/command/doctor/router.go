package doctor

import (
	"bytes"
	"context"
	"fmt"
	"os"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router"
	"github.com/leasehold/leasehold/fsm/binding"
)

const routesUnit = router.Unit

// checkRouter checks this machine's routes, if it has the configuration file of `leasehold routes`. It reports whether it could read that
// file.
func (e *examination) checkRouter(ctx context.Context, file string) bool {
	if _, err := os.Stat(file); err != nil {
		return false // also if access to the folder is denied: a node's folder is private, but a router's is not
	}
	checked := len(e.checked)
	cfg, warnings, err := config.LoadRoutes(file, cli.FindSets("routes", file))
	if !e.addConfigFindings(file, warnings, err) {
		return len(e.checked) > checked
	}
	state := commandOutput(ctx, "systemctl", "is-active", routesUnit)
	if state != "active" && commandOutput(ctx, "systemctl", "is-enabled", routesUnit) == "enabled" && state != "" {
		e.addNotRunning("`leasehold routes`", routesUnit, fmt.Errorf("the unit is enabled, and %s", state))
		e.findings[len(e.findings)-1].Effect = diagnose.EffectRoutesStopped
	}
	report, err := router.Examine(ctx, cfg)
	if err != nil {
		e.add(diagnose.ConfigError, &diagnose.Finding{Subject: file, Title: file + " cannot be used", Evidence: err.Error()})
	} else {
		e.addRouteFindings(&report, state == "active")
	}
	e.checkNetworkd(ctx, cfg.Interfaces)
	return true
}

// addRouteFindings adds what was found on the router, and says what was checked and what was not.
func (e *examination) addRouteFindings(r *router.Examination, running bool) {
	count := binding.FormatCount[int]
	e.findings = append(e.findings, r.Findings...)
	if r.Differ > 0 {
		f := &diagnose.Finding{Subject: routesUnit, Title: count(r.Differ, "route differs", "routes differ") + " from the leases",
			Evidence: "the unit " + routesUnit + " does not run",
			Cure:     "Start the service. If a link was renumbered, first give it its old address back, or its routes may be removed.",
			Commands: []string{"leasehold routes --once --dry-run", "systemctl enable --now leasehold-routes"}}
		if running {
			f.Severity, f.Evidence = diagnose.Warning, "the unit "+routesUnit+" runs; leases may have changed since it last asked"
			f.Cure = "If this lasts longer than poll_interval, read the service's log. Restart the service if routes.yaml has changed."
			f.Commands = []string{"journalctl -u leasehold-routes -p warning", "leasehold routes --once --dry-run"}
		}
		e.add(diagnose.RoutesDiffer, f)
	}
	e.checked = append(e.checked, count(r.Links, "link", "links"), count(r.Routes, "route", "routes"),
		"where the kernel sends packets for "+count(r.Followed, "prefix", "prefixes"), "forwarding", "carriers", "UDP port 547")
	notChecked := func(what, why, cure string, commands ...string) {
		e.add(diagnose.NotChecked, &diagnose.Finding{Subject: routesUnit, Title: "Not checked: " + what, Evidence: why, Cure: cure, Commands: commands})
	}
	notChecked("packet filters, IPsec, rules by incoming interface, neighbours, the way upstream, and whether the relay passes messages on", "doctor asks the kernel for its routes, and sends no packet to a customer",
		"If customers are offline, look for a forward chain that drops packets, and read the relay's log.", "nft list ruleset", "ip6tables -S FORWARD")
	if !running && r.Differ == 0 {
		notChecked("whether new customers get routes", "the unit "+routesUnit+" does not run",
			"Start the service, unless something else runs `leasehold routes`.", "systemctl enable --now leasehold-routes")
	}
	if r.Unclear > 0 {
		notChecked("where the kernel sends packets for "+count(r.Unclear, "prefix", "prefixes"), "a packet without a mark or a source address does not reach their routes",
			"Check that a routing rule leads the customers' packets to the table of routes.yaml.", "ip -6 rule")
	}
	if r.Unlisted != nil {
		notChecked("whether interfaces that routes.yaml does not list have customers", r.Unlisted.Error(), "Check that interfaces in routes.yaml matches every customer interface.")
	}
}

// isPackagedExample reports whether a node's configuration file is still the example that the package has installed.
func isPackagedExample(file string) bool {
	example, err := os.ReadFile("/usr/share/leasehold/leasehold.yaml")
	own, ownErr := os.ReadFile(file)
	return err == nil && ownErr == nil && bytes.Equal(own, example)
}
