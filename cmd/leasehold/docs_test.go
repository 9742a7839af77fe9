package main

import (
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cluster/ingest"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/monitor"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/internal/connlimit"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/starttls"
	"github.com/leasehold/leasehold/protocol/udp"
)

// TestPolicyPage checks that the example in docs/policy.md is a valid policy, and that the page mentions every field of a stanza.
func TestPolicyPage(t *testing.T) {
	blocks := clitest.CodeBlocks(t, "policy.md", "yaml")
	if len(blocks) != 1 {
		t.Fatalf("docs/policy.md has %d pieces of configuration, want 1", len(blocks))
	}
	file := filepath.Join(t.TempDir(), "policy.yaml")
	errtest.Must(t, os.WriteFile(file, []byte(blocks[0]), 0o644))
	if p, err := config.LoadPolicy(file); err != nil || len(p.Requestors) < 3 {
		t.Errorf("%d stanzas, %v", len(p.Requestors), err)
	}
	text, err := os.ReadFile("../../docs/policy.md")
	errtest.Must(t, err)
	typ := reflect.TypeFor[config.Requestor]()
	for field := range typ.Fields() {
		if key := field.Tag.Get("yaml"); !strings.Contains(string(text), "`"+key+"`") {
			t.Errorf("docs/policy.md says nothing of %s", key)
		}
	}
}

// TestConfigurationByHand checks that the node configuration in docs/automation.md causes no error and no warning.
func TestConfigurationByHand(t *testing.T) {
	blocks := clitest.CodeBlocks(t, "automation.md", "yaml")
	if len(blocks) != 2 { // the second is client.yaml
		t.Fatalf("docs/automation.md has %d pieces of configuration, want 2", len(blocks))
	}
	dir := t.TempDir()
	// Run the page's commands. They create the certificates and keys that the configuration names.
	for line := range strings.Lines(clitest.CodeBlocks(t, "automation.md", "sh")[0]) {
		args := strings.Fields(line)[1:]
		args[len(args)-1] = filepath.Join(dir, args[len(args)-1]) // --dir
		root := newRoot("test")
		root.SetArgs(args)
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		errtest.Must(t, root.ExecuteContext(t.Context()))
	}
	if _, warnings, err := config.Parse(filepath.Join(dir, "node1.yaml"), []byte(blocks[0]), nil); err != nil || len(warnings) > 0 {
		t.Errorf("%v, warnings %v", err, warnings)
	}
}

// describedMetrics takes down what is registered.
type describedMetrics struct {
	prometheus.Registerer
	names, histograms map[string]bool
	descs             []string // as (*prometheus.Desc).String writes them: labels included
}

// routerMetrics are those of leasehold routes.
func routerMetrics() *describedMetrics {
	d := &describedMetrics{names: map[string]bool{}, histograms: map[string]bool{}}
	router.DescribeMetrics(d)
	return d
}

// allMetrics are those of a node, and those of an agent.
func allMetrics() (ofNode, ofAgent *describedMetrics) {
	ofNode, ofAgent = &describedMetrics{names: map[string]bool{}, histograms: map[string]bool{}}, &describedMetrics{names: map[string]bool{}, histograms: map[string]bool{}}
	bulk.NewMetrics(ofNode)
	leasequery.NewMetrics(ofNode)
	udp.NewMetrics(ofNode)
	starttls.NewMetrics(ofNode)
	rpc.NewMetrics(ofNode)
	mtls.NewMetrics(ofNode)
	ingest.NewMetrics(ofNode)
	node.RegisterNodeMetrics(ofNode, nil, nil)
	node.NewRaftMetrics(ofNode)
	ofNode.MustRegister(&monitor.Monitor{})
	(&node.Process{}).RegisterGossipMetric(ofNode)
	(&node.Process{}).RegisterDrainMetric(ofNode)
	feed.NewMetrics(ofAgent)
	kea.NewMetrics(ofAgent)
	for _, of := range []*describedMetrics{ofNode, ofAgent} {
		connlimit.NewMetrics(of)
		daemon.RegisterLogMetric(of, nil)
	}
	return ofNode, ofAgent
}

func (d *describedMetrics) Register(c prometheus.Collector) error {
	all := make(chan *prometheus.Desc)
	go func() {
		c.Describe(all)
		close(all)
	}()
	for desc := range all {
		_, name, _ := strings.Cut(desc.String(), `fqName: "`)
		name, _, _ = strings.Cut(name, `"`)
		d.names[name] = true
		switch c.(type) {
		case prometheus.Histogram, *prometheus.HistogramVec:
			d.histograms[name] = true
		}
		d.descs = append(d.descs, desc.String())
	}
	return nil
}

func (d *describedMetrics) MustRegister(all ...prometheus.Collector) {
	for _, c := range all {
		d.Register(c)
	}
}

// TestPagesNameRealMetrics: an alarm on a metric that is not there never goes off.
func TestPagesNameRealMetrics(t *testing.T) {
	d, agents := allMetrics()
	maps.Copy(d.names, agents.names)
	maps.Copy(d.names, routerMetrics().names)
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil || len(pages) < 4 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	named := map[string]int{}
	for _, page := range append(pages, "../../README.md", "../../CHANGELOG.md", "../../deploy/examples/prometheus/agent-alerts.yml") {
		text, err := os.ReadFile(page)
		errtest.Must(t, err)
		for _, name := range regexp.MustCompile(`leasehold_[a-z0-9_]+[a-z]`).FindAllString(string(text), -1) {
			if name == "leasehold_node" { // Compose's name of a volume
				continue
			}
			if named[name]++; !d.names[name] {
				t.Errorf("%s names %s, which is no metric", page, name)
			}
		}
	}
	if len(named) < 10 {
		t.Errorf("only %d metrics are named: is the pattern right?", len(named))
	}
}
