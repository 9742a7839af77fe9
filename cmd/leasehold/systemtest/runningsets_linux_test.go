package systemtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestCommandsSeeTheSetsOfTheNode: as in a container, the file has neither the node's name, nor its folder, ports or certificate.
func TestCommandsSeeTheSetsOfTheNode(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	host, m := netlab.New(t).Host("node"), newMachine(t)
	requireRun(t, "tls", "cluster-ca", "--dir", m.dir)
	requireRun(t, "tls", "node", "a", "--dir", m.dir)
	const text = "cluster: {bootstrap_expect: 1}\nrequestors: [{name: relays, prefixes: ['::1/128']}]\n"
	m.write("leasehold.yaml", text)
	m.write("other.yaml", text)
	line := func(words string) []string {
		return slices.Concat([]string{"-i", "-C", m.dir}, m.vars, []string{clitest.Binary(t)}, strings.Fields(words))
	}
	for _, server := range []string{"server", "server --config leasehold.yaml"} {
		node := host.Start("env", line(server+" --set=name=a --set data_dir="+m.path("data")+" --set=grpc.listen=127.0.0.1:6470 --set=http.listen=[::1]:6473"+
			" --set=cluster.tls.mode=required --set=cluster.tls.ca=cluster-ca.pem --set=cluster.tls.certificate=a.pem --set=cluster.tls.key=a.key")...)
		clitest.Until(t, clitest.Deadline(t, 3*time.Minute), "the node is ready", func() bool {
			_, err := host.TryRun("env", line("ready")...)
			return err == nil
		})
		for _, command := range []string{"status", "doctor", "config check leasehold.yaml", "snapshot backup backups --every 1h"} {
			host.Run("env", line(command)...)
		}
		if out, err := host.TryRun("env", line("config check other.yaml")...); err == nil {
			t.Errorf("another file got the node's --set: %s", out)
		}
		node.Kill()
	}
}
