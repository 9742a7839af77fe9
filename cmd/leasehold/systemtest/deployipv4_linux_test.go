package systemtest

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

func TestDeployNamesNodesWithoutIPv4(t *testing.T) {
	n := startListening(t, "0.0.0.0:67", "").Nodes[0]
	said := n.Host.Run(clitest.Binary(t), "deploy", "keepalived", "--cluster", n.GRPC, "--address", "192.0.2.67/24", "--out", t.TempDir())
	if strings.Count(said, "warning:") != 1 || !strings.Contains(said, "warning: node2 has no leasequery.listen_ipv4") {
		t.Errorf("want one warning, of node2:\n%s", said)
	}
}
