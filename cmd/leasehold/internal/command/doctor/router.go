package doctor

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router"
	"github.com/leasehold/leasehold/fsm/binding"
)

const routesUnit = "leasehold-routes"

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
	e.checkKernelSettings(os.DirFS("/proc/sys"), report.Routes)
	e.checkNetworkd(ctx, cfg.Interfaces)
	return true
}

// addRouteFindings adds a finding for each difference between the leases and the routes.
func (e *examination) addRouteFindings(r *router.Report, running bool) {
	add := func(id, severity, title, evidence string) {
		e.add(id, &diagnose.Finding{Subject: routesUnit, Severity: severity, Title: title, Evidence: evidence})
	}
	count := binding.FormatCount[int]
	e.checked = append(e.checked, count(r.Links, "link", "links"), count(r.Routes, "route", "routes"))
	if r.Unanswered != nil {
		add(diagnose.RoutesUnanswered, "", "No server answers this router", r.Unanswered.Error())
	}
	switch unknown := formatFirstPrefixes(r.Unknown, netip.Prefix.String); {
	case r.Links == 0:
		add(diagnose.RoutesLinkUnknown, diagnose.Critical, "This router has no customer link", "no interface that matches has a global IPv6 address")
	case len(r.Unknown) >= r.Links:
		add(diagnose.RoutesLinkUnknown, diagnose.Critical, "The servers know no link of this router", unknown)
	case len(r.Unknown) > 0:
		add(diagnose.RoutesLinkUnknown, "", "The servers do not know "+count(len(r.Unknown), "link", "links")+" of this router", unknown)
	}
	if r.Differ > 0 {
		severity, evidence := "", "the unit "+routesUnit+" does not run"
		if running {
			severity, evidence = diagnose.Warning, "the unit "+routesUnit+" runs; leases may have changed since it last asked"
		}
		add(diagnose.RoutesDiffer, severity, count(r.Differ, "route differs", "routes differ")+" from the leases", evidence)
	}
	if len(r.Unplaced) > 0 {
		add(diagnose.RoutesUnplaced, "", count(len(r.Unplaced), "prefix has", "prefixes have")+" no route",
			formatFirstPrefixes(slices.Collect(maps.Keys(r.Unplaced)), func(p netip.Prefix) string { return p.String() + ": " + r.Unplaced[p] }))
	}
	if len(r.Kept) > 0 {
		add(diagnose.RoutesKept, "", "No lease confirms "+count(len(r.Kept), "route", "routes"),
			formatFirstPrefixes(slices.Collect(maps.Keys(r.Kept)), func(p netip.Prefix) string { return p.String() + ": " + r.Kept[p] }))
	}
	if len(r.Overdue) > 0 {
		add(diagnose.RoutesOverdue, "", count(len(r.Overdue), "route stays for an overdue lease", "routes stay for overdue leases"),
			formatFirstPrefixes(r.Overdue, netip.Prefix.String))
	}
	if len(r.Silent) > 0 {
		add(diagnose.RoutesSilent, "", "The next hop of "+count(len(r.Silent), "route", "routes")+" does not answer", formatFirstPrefixes(r.Silent, netip.Prefix.String))
	}
}

// formatFirstPrefixes formats the first few prefixes, one on each line. A last line says how many prefixes were left out.
func formatFirstPrefixes(prefixes []netip.Prefix, line func(netip.Prefix) string) string {
	const shown = 5
	var lines []string
	for i, p := range slices.SortedFunc(slices.Values(prefixes), netip.Prefix.Compare) {
		if i == shown {
			lines = append(lines, fmt.Sprintf("and %d more", len(prefixes)-shown))
			break
		}
		lines = append(lines, line(p))
	}
	return strings.Join(lines, "\n")
}

// isPackagedExample reports whether a node's configuration file is still the example that the package has installed.
func isPackagedExample(file string) bool {
	example, err := os.ReadFile("/usr/share/leasehold/leasehold.yaml")
	own, ownErr := os.ReadFile(file)
	return err == nil && ownErr == nil && bytes.Equal(own, example)
}
