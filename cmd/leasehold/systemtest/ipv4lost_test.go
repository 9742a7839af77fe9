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
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestLeaseFileLostWithoutAnAgent: a file that has only what came after the agent stopped may have lost leases that nobody knows. That is
// not so if it has all the clients that the cluster has: Kea has then only compacted it.
func TestLeaseFileLostWithoutAnAgent(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := startConfigured(t, localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 1, IPv4: true})
	cluster, server, dir := "--cluster="+c.GRPC()[0], "--server="+c.DHCPv4()[0], t.TempDir()
	leases, conf := filepath.Join(dir, "leases.csv"), filepath.Join(dir, "kea.conf")
	errtest.Must(t, os.WriteFile(conf, fmt.Appendf(nil, `{"Dhcp4": {"lease-database": {"type": "memfile", "name": %q},
		"subnet4": [{"id": 1, "subnet": "192.0.2.0/24", "pools": [{"pool": "192.0.2.8/29"}]}]}}`, leases), 0o600))
	// feed starts an agent on a file with one client, whose transactions were so many seconds ago.
	feed := func(host int, ago ...int64) (stop func()) {
		text := "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context\n"
		for _, seconds := range ago {
			text += fmt.Sprintf("192.0.2.%d,02:00:5e:00:53:%02d,,3600,%d,1,0,0,,0,\n", host, host, time.Now().Unix()+3600-seconds)
		}
		errtest.Must(t, os.WriteFile(leases, []byte(text), 0o600))
		agent := exec.Command(clitest.Binary(t), "feed", "kea", "--leases", leases, "--kea-config", conf, "--source", "kea4", cluster)
		errtest.Must(t, agent.Start())
		stop = sync.OnceFunc(func() { _, _ = agent.Process.Kill(), agent.Wait() }) // it is killed
		t.Cleanup(stop)
		return stop
	}
	for _, ago := range [][]int64{{600}, {600, 300}, {0}} { // the client renews; the last time, the file is compacted
		stop := feed(9, ago...)
		printsInTime(t, 3, "DHCPLEASEUNASSIGNED", "query", "192.0.2.10", server)
		stop()
		printsInTime(t, 0, "has not looked at its server since", "sources", cluster)
	}
	stopped := time.Now()
	clitest.Until(t, clitest.Deadline(t, time.Minute), "more has passed than whole seconds can hide", func() bool { return time.Since(stopped) > 3*time.Second })
	feed(11, 0)
	printsInTime(t, 0, "its server may have lost leases", "sources", cluster)
	printsInTime(t, 0, "192.0.2.9  active", "query", "192.0.2.9", server)
	if _, out, _ := clitest.Run(t, "query", "all", server); strings.Contains(out, "192.0.2.10") {
		t.Errorf("an address of a source in doubt is free:\n%s", out)
	}
	printsInTime(t, 0, "", "sources", "forget", "kea4", "--missing", cluster)
	printsInTime(t, 3, "DHCPLEASEUNASSIGNED", "query", "192.0.2.10", server)
}
