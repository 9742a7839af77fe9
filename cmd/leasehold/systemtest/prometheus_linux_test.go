package systemtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func needPrometheus(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs Debian's package prometheus")
	}
}

func textOf(t *testing.T, path ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	errtest.Must(t, err)
	return string(b)
}

// dashboardQueries returns the expressions of the dashboard's panels.
func dashboardQueries(t *testing.T) (queries []string) {
	t.Helper()
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	errtest.Must(t, json.Unmarshal([]byte(textOf(t, clitest.Repository(t), "deploy/grafana/leasehold.json")), &dashboard))
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			queries = append(queries, target.Expr)
		}
	}
	if len(queries) < 20 {
		t.Fatalf("the dashboard has only %d queries", len(queries))
	}
	return queries
}

// TestMonitoredMetricsExist compares with the reference, which another test compares with the program.
func TestMonitoredMetricsExist(t *testing.T) {
	t.Parallel()
	root := clitest.Repository(t)
	reference := textOf(t, root, "docs/reference/metrics.md")
	for _, file := range []string{"deploy/grafana/leasehold.json", "deploy/prometheus/alerts.yml", "docs/monitoring.md", "deploy/examples/prometheus/agent-alerts.yml"} {
		for _, name := range regexp.MustCompile(`\bleasehold_[a-z]\w+`).FindAllString(textOf(t, root, file), -1) {
			row := "|`" + name + "`|"
			if base, ok := strings.CutSuffix(name, "_bucket"); ok {
				row = "|`" + base + "`|histogram|"
			}
			if !strings.Contains(reference, row) {
				t.Errorf("%s has the metric %s, which does not exist", file, name)
			}
		}
	}
}

func TestAlertRulesPassTheirTests(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	needPrometheus(t)
	for _, args := range []string{"check rules --lint-fatal alerts.yml", "test rules alerts_test.yml"} {
		cmd := exec.CommandContext(clitest.Deadline(t, 2*time.Minute), "promtool", strings.Fields(args)...)
		cmd.Dir = filepath.Join(clitest.Repository(t), "deploy/prometheus")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args, err, out)
		}
	}
}

// scraped is a cluster with the certificates of `leasehold init`, an agent, and a Prometheus that is set up as docs/monitoring.md says.
// Only folders, ports and times differ.
type scraped struct {
	*localcluster.Cluster
	t   *testing.T
	ctx context.Context
	dir string // of init
	web string // Prometheus's address
}

// unusedAddress returns a free port of a host. On a loopback address other than 127.0.0.1, other tests do not take it meanwhile.
func unusedAddress(t *testing.T, host string) string {
	l, err := net.Listen("tcp", host+":0")
	errtest.Must(t, err)
	defer l.Close()
	return l.Addr().String()
}

// background runs a program until the test ends.
func (s *scraped) background(program string, args ...string) {
	var out strings.Builder
	cmd := exec.CommandContext(s.t.Context(), program, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	errtest.Must(s.t, cmd.Start())
	s.t.Cleanup(func() {
		if err := cmd.Wait(); s.t.Failed() {
			s.t.Logf("%s: %v\n%s", program, err, out.String())
		}
	})
}

// as returns the flags that show a certificate of init to the nodes.
func (s *scraped) as(name string) []string {
	file := filepath.Join(s.dir, "cluster-tls", name)
	return []string{"--cluster", strings.Join(s.GRPC(), ","), "--cluster-cert", file + ".pem", "--cluster-key", file + ".key",
		"--cluster-ca", filepath.Join(s.dir, "cluster-tls/cluster-ca.pem")}
}

func newScraped(t *testing.T) *scraped {
	s := &scraped{t: t, ctx: clitest.Deadline(t, 8*time.Minute), dir: filepath.Join(t.TempDir(), "cluster"), web: unusedAddress(t, "127.0.9.5")}
	root := clitest.Repository(t)
	requireRun(t, "init", "--out", s.dir, "node1=127.0.9.1", "node2=127.0.9.2", "node3=127.0.9.3", "--kea", "kea1=127.0.9.4", "--relays", "::1", "--reader", "prometheus")
	var err error
	s.Cluster, err = localcluster.New(localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 3,
		Set: []string{"cluster.name=leasehold", "requestors=[{name: few, prefixes: ['::1/128'], query_types: [address]}]"}})
	errtest.Must(t, err)
	t.Cleanup(func() { errtest.Must(t, s.Close()) })
	agent, folder := unusedAddress(t, "127.0.9.4"), filepath.Join(s.dir, "prometheus")
	moved := []string{"/etc/prometheus/leasehold", folder, "127.0.9.4:5474", agent}
	for i, n := range s.Nodes {
		host, file := fmt.Sprint("127.0.9.", i+1), filepath.Join(s.dir, "cluster-tls", n.Name)
		errtest.Must(t, n.Configure("http.listen="+unusedAddress(t, host), fmt.Sprintf("cluster.tls={mode: required, certificate: %q, key: %q, ca: %q}",
			file+".pem", file+".key", filepath.Join(folder, "cluster-ca.pem"))))
		moved = append(moved, host+":5473", n.HTTP)
	}
	errtest.Must(t, s.Start(s.ctx))
	s.background(clitest.Binary(t), append([]string{"feed", "kea", "--leases", filepath.Join(root, "feed/kea/testdata/kea-2.2/kea-leases6.csv"),
		"--source", "kea1", "--http", agent}, s.as("kea1")...)...)

	rules := regexp.MustCompile(`for: \d+s`).ReplaceAllString(textOf(t, root, "deploy/prometheus/alerts.yml"), "for: 1s")
	config := "global: {scrape_interval: 3s, evaluation_interval: 1s}\n" + clitest.CodeBlocks(t, "monitoring.md", "yaml")[0] + "\n" + textOf(t, folder, "scrape.yaml")
	errtest.Must(t, os.WriteFile(filepath.Join(folder, "alerts.yml"), []byte(rules), 0o600))
	errtest.Must(t, os.WriteFile(filepath.Join(folder, "prometheus.yml"), []byte(strings.NewReplacer(moved...).Replace(config)), 0o600))
	s.background("prometheus", "--config.file", filepath.Join(folder, "prometheus.yml"), "--storage.tsdb.path", t.TempDir(), "--web.listen-address", s.web)
	return s
}

// series returns how many series a query has, or an error if Prometheus does not answer or refuses it.
func (s *scraped) series(query string) (int, error) {
	request, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+s.web+"/api/v1/query?query="+url.QueryEscape(query), nil)
	errtest.Must(s.t, err)
	request.Close = true
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	var body struct {
		Error string
		Data  struct{ Result []any }
	}
	if err := json.NewDecoder(answer.Body).Decode(&body); err != nil || body.Error != "" {
		return 0, fmt.Errorf("%s: %s %v", query, body.Error, err)
	}
	return len(body.Data.Result), nil
}

// await waits until a query has so many series. It calls meanwhile again and again.
func (s *scraped) await(want int, query string, meanwhile ...func()) {
	s.t.Helper()
	pace := time.NewTicker(200 * time.Millisecond)
	defer pace.Stop()
	clitest.Until(s.t, s.ctx, fmt.Sprintf("%s has %d series", query, want), func() bool {
		<-pace.C
		for _, f := range meanwhile {
			f()
		}
		n, err := s.series(query)
		return err == nil && n == want
	})
}

// TestPrometheusScrapesAndAlerts: a refused relay and a killed node fire their alerts in a real Prometheus.
func TestPrometheusScrapesAndAlerts(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	needPrometheus(t)
	s := newScraped(t)
	s.await(3, `up{job="leasehold", cluster="leasehold"} == 1`)
	s.await(1, `leasehold_feed_ready{job="leasehold-feed", cluster="leasehold", instance="kea1", source="kea1"} == 1`)
	variables := strings.NewReplacer("$cluster", "leasehold", "$node", ".*", "$source", ".*", "$__rate_interval", "1m")
	for _, query := range dashboardQueries(t) {
		if _, err := s.series(variables.Replace(query)); err != nil {
			t.Error(err)
		}
		for _, name := range regexp.MustCompile(`process_\w+`).FindAllString(query, -1) { // the reference does not list these
			s.await(3, name+`{job="leasehold"}`)
		}
	}

	clitest.Until(t, s.ctx, "the relay is in the policy", func() bool {
		status, _, _ := clitest.Run(t, append([]string{"relays", "add", "bng-7", "::1"}, s.as("operator")...)...)
		return status == 0
	})
	s.await(1, `ALERTS{alertname="LeaseholdRelayRefused", alertstate="firing", cluster="leasehold", subject="bng-7", severity="critical"}`, func() {
		_ = relayScene{t, s.Cluster}.ask(0, sceneQuery) // it is refused; `leasehold query` would count only as a trial
	})
	errtest.Must(t, s.Nodes[2].Kill())
	s.await(1, `ALERTS{alertname="LeaseholdNodeUnscraped", alertstate="firing", instance="node3"}`)
	s.await(1, `ALERTS{alertname="LeaseholdNodeDown", alertstate="firing", subject="node3"}`)
}
