package bench

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/programtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

var (
	morningAgainst = flag.String("against", "", "BenchmarkMorning: another build of leasehold, which takes turns with this one")
	morningLeases  = flag.Int("leases", 800_000, "BenchmarkMorning: leases of all servers together; a multiple of 400")
	morningTurns   = flag.Int("turns", turns, "BenchmarkMorning: mornings of each build")
)

const (
	morningServers = 8 // these resync; one more gives new leases meanwhile
	morningRouters = 200
)

func TestMain(m *testing.M) { clitest.Main(m) }

// BenchmarkMorning measures the morning after a power cut: nodes, agents and routers all start at once. It reports medians of the turns.
func BenchmarkMorning(b *testing.B) {
	config := Config{Binary: clitest.Binary(b), Other: *morningAgainst, Dir: b.TempDir(), Bindings: *morningLeases, Relays: morningRouters, Say: b.Logf}
	builds, _ := config.builds()
	var sites []*morningSite
	for i, build := range builds {
		run, err := build.start(b.Context(), fmt.Sprint("build", i))
		errtest.Must(b, err)
		b.Cleanup(func() { errtest.Must(b, run.killCluster()) })
		source, err := run.leases(run.Bindings)
		errtest.Must(b, err)
		sites = append(sites, &morningSite{benchRun: run, source: source, prefix: []string{"", "other-"}[i]})
	}
	sites[0].writeFiles(b, dayRenewal)
	for _, s := range sites {
		s.fillAndCutPower(b)
	}
	sites[0].writeFiles(b, 0) // all customers have renewed, so each lease of a resync is a change
	b.Run("fast", func(b *testing.B) { compareMornings(b, sites, 0) })
	b.Run("slow", func(b *testing.B) { compareMornings(b, sites, 200*time.Millisecond) })
}

func compareMornings(b *testing.B, sites []*morningSite, fsync time.Duration) {
	figures := map[string]samples{}
	sites = slices.Clone(sites)
	for range *morningTurns {
		var next []*morningSite // the order alternates
		for _, s := range sites {
			s.reset(b, fsync)
			turn, ready := s.measureMorning(b)
			if !ready {
				b.Logf("%s: no node is ready after %v; it gets no further turn", s.Binary, readyPatience)
				b.ReportMetric(1, s.prefix+"never-ready")
				continue
			}
			b.Logf("%s: %s", s.Binary, turn)
			for _, r := range turn.rows() {
				figures[s.prefix+r.Key] = append(figures[s.prefix+r.Key], r.Value)
			}
			next = slices.Insert(next, 0, s)
		}
		sites = next
	}
	b.ReportMetric(0, "ns/op")
	for unit, values := range figures {
		b.ReportMetric(values.median(), unit)
	}
}

// morningSite is the cluster of one build. All sites read the same lease files.
type morningSite struct {
	*benchRun
	source *synthetic.Source
	prefix string // of its figures
}

func (s *morningSite) leaseFile(server int) string {
	return filepath.Join(s.Dir, fmt.Sprint("leases", server, ".csv"))
}

// writeFiles writes each server's lease file, with transactions of so many seconds ago.
func (s *morningSite) writeFiles(b *testing.B, age int64) {
	expire := time.Now().Unix() - age + dayValid
	for server := range morningServers {
		file, err := os.Create(s.leaseFile(server))
		errtest.Must(b, err)
		out := bufio.NewWriter(file)
		fmt.Fprintln(out, keaHeader)
		for i := server; i < s.source.Clients(); i += morningServers {
			c := s.source.Client(i)
			errtest.Must(b, writeKeaClient(out, c, s.source.Relay(c.Relay), dayValid, expire-int64(i)*7919%dayRenewal))
		}
		errtest.Must(b, out.Flush())
		errtest.Must(b, file.Sync()) // or the nodes' first syncs would wait for it
		errtest.Must(b, file.Close())
	}
}

// fillAndCutPower lets the agents fill the cluster, kills all, and keeps the data folders for every morning.
func (s *morningSite) fillAndCutPower(b *testing.B) {
	defer s.startAgents(b)()
	ctx, cancel := context.WithTimeoutCause(s.ctx, morningPatience, errTooLate)
	defer cancel()
	errtest.Must(b, s.awaitResyncs(ctx))
	_, err := s.awaitStableLeader(0)
	errtest.Must(b, err)
	errtest.Must(b, s.takeSnapshots())
	errtest.Must(b, s.killNodes())
	for _, n := range s.cluster.Nodes {
		errtest.Must(b, os.Rename(n.DataDir(), n.DataDir()+".night"))
	}
}

// reset gives the nodes the data of the power cut, on disks whose every sync takes so much longer.
func (s *morningSite) reset(b *testing.B, fsync time.Duration) {
	binary := s.Binary
	if fsync > 0 {
		if _, err := exec.LookPath("strace"); err != nil {
			b.Skipf("cannot slow the disks: %v", err)
		}
		binary = filepath.Join(b.TempDir(), "slowly")
		script := fmt.Appendf(nil, "#!/bin/sh\nexec strace -D -f --seccomp-bpf -o /dev/null -e signal=none -e trace=fdatasync,fsync "+
			"-e inject=fdatasync,fsync:delay_exit=%d %s \"$@\"\n", fsync.Microseconds(), shell.Word(s.Binary))
		errtest.Must(b, programtest.Write(binary, script))
	}
	for _, n := range s.cluster.Nodes {
		n.Replace(binary)
		errtest.Must(b, os.RemoveAll(n.DataDir()))
		errtest.Must(b, exec.Command("cp", "-a", n.DataDir()+".night", n.DataDir()).Run())
	}
	errtest.Must(b, exec.Command("sync", "-f", s.Dir).Run())
}

// startAgents starts an agent for each server, spread over the nodes. The last server has no leases yet.
func (s *morningSite) startAgents(b *testing.B) (stop func()) {
	errtest.Must(b, os.WriteFile(s.leaseFile(morningServers), []byte(keaHeader+"\n"), 0o644))
	var agents []*otherServer
	for server := range morningServers + 1 {
		agent, err := s.newOtherServer(nil, s.Binary, "feed", "kea", "--leases", s.leaseFile(server), "--source", fmt.Sprint("region", server), "--log", "warn",
			"--cluster", strings.Join(rotate(s.cluster.GRPC(), server), ","), "--cluster-cert=", "--cluster-key=", "--cluster-ca=")
		errtest.Must(b, err)
		agent.cmd.Dir = "" // the path of the binary may be relative
		errtest.Must(b, agent.start())
		agents = append(agents, agent)
	}
	return func() {
		for _, agent := range agents {
			agent.stop()
		}
	}
}

func rotate(nodes []string, by int) []string {
	by %= len(nodes)
	return slices.Concat(nodes[by:], nodes[:by])
}

// awaitResyncs waits until each agent has reported that its resync is acknowledged.
func (s *morningSite) awaitResyncs(ctx context.Context) error {
	call := &cli.AdminCall{Cluster: s.cluster.GRPC(), Timeout: time.Minute}
	for {
		done := 0
		err := call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
			r, err := adminv1.NewAdminClient(conn).Sources(ctx, &adminv1.SourcesRequest{})
			for _, source := range r.GetSources() {
				if slices.ContainsFunc(source.Agents, func(a *adminv1.Agent) bool { return a.ResyncAgeMs != nil }) {
					done++
				}
			}
			return err
		})
		if done > morningServers {
			return nil
		}
		if over := wait(ctx, 500*time.Millisecond); over != nil {
			return fmt.Errorf("wait for the resyncs, of which %d are done (%v): %w", done, err, over)
		}
	}
}
