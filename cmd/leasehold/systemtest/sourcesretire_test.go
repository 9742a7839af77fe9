package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestCommandsAboutOneSourceDisturbNoOther(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1).Nodes[0]
	admin, ctx := adminOf(t, n), clitest.Deadline(t, 3*time.Minute)
	source := func(name string) *adminv1.Source {
		all, _ := admin.Sources(ctx, &adminv1.SourcesRequest{}) // after an error it has no sources
		for _, s := range all.GetSources() {
			if s.GetName() == name {
				return s
			}
		}
		return nil
	}
	startAgent := func(name string) (stop func()) {
		file := filepath.Join(t.TempDir(), "leases.csv")
		errtest.Must(t, os.WriteFile(file, fmt.Appendf(nil, "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context\n"+
			"192.0.2.%[1]d,02:00:00:00:00:0%[1]d,,3600,%d,1,0,0,,0,\n", len(name), time.Now().Unix()+3600), 0o644))
		agent := exec.Command(clitest.Binary(t), "feed", "kea", "--leases", file, "--source", name, "--instance", "a", "--cluster", n.GRPC)
		errtest.Must(t, agent.Start())
		stop = sync.OnceFunc(func() { _, _ = agent.Process.Kill(), agent.Wait() }) // the error says that it was killed
		t.Cleanup(stop)
		clitest.Until(t, ctx, name+" is complete", func() bool { return source(name).GetCompleteMs() > 0 })
		return stop
	}
	run := func(command string, wantStatus int, want string) {
		t.Helper()
		if status, out, said := clitest.Run(t, append(strings.Fields(command), "--cluster", n.GRPC)...); status != wantStatus || !strings.Contains(out+said, want) {
			t.Errorf("%s: status %d, want %d and %q:\n%s%s", command, status, wantStatus, want, out, said)
		}
	}
	stopOld, _ := startAgent("old"), startAgent("other")
	old, other := source("old").GetEpoch(), source("other").GetEpoch()
	run("sources forget old --missing", 0, "0 leases")
	clitest.Until(t, ctx, "its own agent resyncs", func() bool { s := source("old"); return s != nil && s.GetEpoch() != old && !s.GetResyncing() })
	stopOld()
	clitest.Until(t, ctx, "the cure is shown", func() bool { return strings.HasSuffix(source("old").GetDoubt(), "leasehold sources retire old") })
	run("sources retire other", 1, "stop it first")
	run("sources maintenance old b", 1, `no server called "b"; it has a`)
	run("sources maintenance old a", 0, "a of old is in maintenance")
	run("doctor", 0, "[server-in-maintenance]")
	run("sources retire old", 0, "old is retired")
	if s := source("old"); s.GetBindings() != 1 || s.GetDoubt() != "" || len(s.GetAgents()) > 0 || source("other").GetEpoch() != other {
		t.Errorf("the retired source is %v; the other one had the epoch %d, and is %v", s, other, source("other"))
	}
}

// TestLoneNodeBlamesNoAgent: without a leader no agent can report, although it runs.
func TestLoneNodeBlamesNoAgent(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := startCluster(t, 3)
	cluster, leases := "--cluster="+c.GRPC()[2], filepath.Join(t.TempDir(), "leases.csv")
	errtest.Must(t, os.WriteFile(leases, fmt.Appendf(nil, "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context\n"+
		"192.0.2.9,02:00:5e:00:53:09,,3600,%d,1,0,0,,0,\n", time.Now().Unix()+3600), 0o600))
	conf := filepath.Join(t.TempDir(), "kea.conf")
	errtest.Must(t, os.WriteFile(conf, fmt.Appendf(nil, `{"Dhcp4": {"lease-database": {"type": "memfile", "name": %q},
		"subnet4": [{"id": 1, "subnet": "192.0.2.0/24", "pools": [{"pool": "192.0.2.8/29"}]}]}}`, leases), 0o600))
	agent := exec.Command(clitest.Binary(t), "feed", "kea", "--leases", leases, "--kea-config", conf, "--source", "kea4", "--cluster", strings.Join(c.GRPC(), ","))
	errtest.Must(t, agent.Start())
	t.Cleanup(func() { _, _ = agent.Process.Kill(), agent.Wait() }) // it is killed
	printsInTime(t, 0, `"complete_ms":`, "sources", "--json", cluster)
	errtest.Must(t, c.Nodes[0].Kill())
	errtest.Must(t, c.Nodes[1].Kill())
	printsInTime(t, 0, "because it is not in touch with a leader", "sources", cluster)
	if _, out, _ := clitest.Run(t, "sources", cluster); strings.Contains(out, "gone") || strings.Contains(out, "retire") {
		t.Errorf("sources blames the agent:\n%s", out)
	}
	clitest.Until(t, clitest.Deadline(t, time.Minute), "status has the reasons in short", func() bool {
		_, out, _ := clitest.Run(t, "status", cluster)
		return strings.Contains(out, "no (isolated, partial")
	})
}
