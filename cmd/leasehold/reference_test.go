package main

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

var updateReference = flag.Bool("update-reference", false, "write the pages of docs/reference again")

const howToUpdate = "go test -run TestReferenceIsCurrent ./cmd/leasehold -args -update-reference"

// ruleHeader makes the alert rules an object of the Prometheus Operator.
const ruleHeader = `apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: leasehold
  labels: {app.kubernetes.io/name: leasehold}
spec:`

// TestReferenceIsCurrent: the pages of docs/reference, and the alert rules, are what the program gives today.
func TestReferenceIsCurrent(t *testing.T) {
	const generated = "Generated, do not edit: " + howToUpdate
	files := map[string]string{"deploy/prometheus/alerts.yml": "# " + generated + "\n" + diagnose.AlertRules()}
	files["deploy/kubernetes/components/monitoring/alerts.yaml"] = "# " + generated + "\n" + ruleHeader +
		strings.ReplaceAll("\n"+strings.TrimSpace(diagnose.AlertRules()), "\n", "\n  ") + "\n"
	for name, page := range map[string]string{"commands.md": commandsPage(t), "configuration.md": configurationPage(t), "metrics.md": metricsPage(t), "findings.md": diagnose.Reference()} {
		files["docs/reference/"+name] = page + "\n<!-- " + generated + " -->\n"
	}
	for name, want := range files {
		file := filepath.Join(clitest.Repository(t), name)
		if *updateReference {
			errtest.Must(t, os.WriteFile(file, []byte(want), 0o644))
		}
		got, err := os.ReadFile(file)
		errtest.Must(t, err)
		if string(got) != want {
			t.Errorf("%s is stale. Run: %s", name, howToUpdate)
		}
	}
}

// connectionFlags are the flags of every command that calls a node. The page explains them once.
var connectionFlags = []string{"cluster", "cluster-ca", "cluster-cert", "cluster-key"}

// commandsPage has the help of every command. Help is laid out for a terminal, so it stays preformatted. A flag that is the same as that of
// `leasehold sources` is only named. Of the commands that are not for operating a cluster, only the purpose is given.
func commandsPage(t *testing.T) string {
	t.Setenv(cli.NodeFileVariable, "") // the tests set it, and the help would show that as the default
	root := newRoot("reference")
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd("reference")
	root.InitDefaultVersionFlag()
	model, _, err := root.Find([]string{"sources"})
	errtest.Must(t, err)
	common := pflag.NewFlagSet("", pflag.ContinueOnError)
	for _, name := range append(connectionFlags, "json", "timeout") {
		f := *model.Flag(name) // a copy: the command's own flag is hidden below
		common.AddFlag(&f)
	}
	var index, sections strings.Builder
	var add func(*cobra.Command)
	add = func(c *cobra.Command) {
		if c.Parent() == root && slices.Contains([]string{"bench", "completion", "help"}, c.Name()) {
			fmt.Fprintf(&index, "|`%s`|%s: see its `--help`|\n", c.CommandPath(), c.Short)
			return
		}
		fmt.Fprintf(&index, "|[`%s`](#%s)|%s|\n", c.CommandPath(), strings.ReplaceAll(c.CommandPath(), " ", "-"), c.Short)
		fmt.Fprintf(&sections, "\n## %s\n\n%s", c.CommandPath(), commandSection(t, c, common))
		for _, sub := range c.Commands() {
			add(sub)
		}
	}
	add(root)
	return "# Commands\n\nEvery command, as `--help` prints it. The [common flags](#common-flags) are explained once.\n\n|command|what it does|\n|---|---|\n" +
		index.String() + "\n## Common flags\n\nEvery command has `-h` and `--help`. Each section names those of the following flags that its command has; " +
		"`--cluster*` stands for the first four.\n\n```text\n" + common.FlagUsages() + "```\n" + sections.String()
}

// commandSection returns the help of a command without the common flags, and then their names.
func commandSection(t *testing.T, c *cobra.Command, common *pflag.FlagSet) string {
	c.InitDefaultHelpFlag()
	var named []string
	var older strings.Builder
	c.Flags().VisitAll(func(f *pflag.Flag) {
		switch same := common.Lookup(f.Name); {
		case f.Hidden:
			fmt.Fprintf(&older, "\nAlso accepted: `--%s` (%s).\n", f.Name, cmp.Or(f.Deprecated, f.Usage))
		case f.Name == "help":
			f.Hidden = true
		case same != nil && same.Usage == f.Usage && same.DefValue == f.DefValue:
			f.Hidden, named = true, append(named, f.Name)
		}
	})
	if n := len(connectionFlags); len(named) >= n && slices.Equal(named[:n], connectionFlags) {
		named = slices.Replace(named, 0, n, "cluster*")
	}
	var help strings.Builder
	c.SetOut(&help)
	errtest.Must(t, c.Help())
	text := regexp.MustCompile(`(?m)^Use ".* --help" for more information.*$`).ReplaceAllString(help.String(), "")
	section := "```text\n" + strings.TrimSpace(text) + "\n```\n"
	if named != nil {
		section += "\nCommon flags: `--" + strings.Join(named, "`, `--") + "`.\n"
	}
	return section + older.String()
}

// clientReference is the reference of client.yaml, which no command prints.
const clientReference = `# gRPC addresses of nodes, host or host:port (5470 without one), tried in turn. It may be left out if tls is set.
cluster: ["127.0.0.1:5470"]

# The user's certificate, if the cluster uses TLS. PEM files; relative paths start from this file's folder. Empty: clear text.
tls:
  certificate: ""
  key: ""
  ca: "" # the authorities of the cluster
`

// configurationPage has the commented reference of each configuration file. It fails the test if one of them lacks a key.
func configurationPage(t *testing.T) string {
	var b strings.Builder
	b.WriteString("# Configuration\n\nEvery key of the configuration files: of a [node](#node), an [agent](#agent), a [router](#router) and a [user](#user).\n")
	for _, file := range []struct {
		title, use, text string
		keys             reflect.Type
	}{
		{"Node", "`leasehold server` reads this file, usually `/etc/leasehold/leasehold.yaml`. `leasehold config reference` prints the text below.",
			string(config.Reference()), reflect.TypeFor[config.Config]()},
		{"Agent", "`leasehold feed --config` reads this file, usually `/etc/leasehold/feed.yaml`. `leasehold config reference --feed` prints the text below.",
			string(config.FeederReference()), reflect.TypeFor[config.Feeder]()},
		{"Router", "`leasehold routes` reads this file, usually `/etc/leasehold/routes.yaml`. `leasehold config reference --routes` prints the text below.",
			string(config.RoutesReference()), reflect.TypeFor[config.Routes]()},
		{"User", "The commands that call a cluster read `~/.config/leasehold/client.yaml`. Flags and environment variables come [before it](commands.md#leasehold).",
			clientReference, reflect.TypeFor[config.Client]()},
	} {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n```yaml\n%s```\n\nThe full names of these keys:\n", file.title, file.use, file.text)
		for _, line := range keyLines("", file.keys) {
			key := strings.TrimPrefix(line, "key ")
			last := strings.LastIndex(key, ".")
			if !regexp.MustCompile(`\b` + key[last+1:] + `:`).MatchString(file.text) {
				t.Errorf("%s: the reference lacks the key %s", file.title, key)
			}
			if last < 0 {
				fmt.Fprintf(&b, "\n- `%s`", key)
			} else {
				fmt.Fprintf(&b, ", `%s`", key)
			}
		}
		b.WriteString("\n")
	}
	return b.String()
}

// metricsPage returns the text of the reference page that lists the metrics of a node, an agent and a router.
func metricsPage(t *testing.T) string {
	node, agent := allMetrics()
	mtls.NewMetrics(agent) // only an agent with a certificate has them
	return "# Metrics\n\nNodes and agents serve their metrics for Prometheus at `/metrics`, on the address of `http.listen`. " +
		"Those of TLS and UDP are there only if these are configured, and one with labels may be absent until it has a value. " +
		"Both also serve the usual `go_*` and `process_*`.\n\n## Node\n\n" + metricsTable(t, node) + "\n## Agent\n\n" + metricsTable(t, agent) +
		"\n## Router\n\n`leasehold routes` serves these if its `http.listen` is set.\n\n" + metricsTable(t, routerMetrics())
}

func metricsTable(t *testing.T, of *describedMetrics) string {
	pattern := regexp.MustCompile(`^Desc\{fqName: "(.*?)", help: ("(?:\\.|[^"\\])*"), .*constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)
	help, labels := map[string]string{}, map[string][]string{}
	for _, desc := range of.descs {
		m := pattern.FindStringSubmatch(desc)
		text, err := strconv.Unquote(m[2])
		errtest.Must(t, err)
		name := m[1]
		help[name] = strings.ReplaceAll(text, "|", `\|`)
		for label := range strings.SplitSeq(m[3]+","+m[4], ",") {
			if quoted := "`" + label + "`"; label != "" && !slices.Contains(labels[name], quoted) {
				labels[name] = append(labels[name], quoted)
			}
		}
	}
	var b strings.Builder
	b.WriteString("|metric|type|labels|meaning|\n|---|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(help)) {
		kind := "gauge"
		switch {
		case of.histograms[name]:
			kind = "histogram"
		case strings.HasSuffix(name, "_total"): // TestMetricsFollowConventions holds the names to that
			kind = "counter"
		}
		fmt.Fprintf(&b, "|`%s`|%s|%s|%s|\n", name, kind, strings.Join(labels[name], ", "), help[name])
	}
	return b.String()
}
