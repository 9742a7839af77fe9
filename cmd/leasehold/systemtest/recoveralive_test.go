package systemtest

import (
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestRecoverSeesNodesThatWantTLS: of three nodes that take TLS alone one is dead and one runs. A recovery on the third would begin a second
// cluster. It is refused, also where the running node does not take the certificate, until that node has ended, too.
func TestRecoverSeesNodesThatWantTLS(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, clusterTLS(t, mtls.Required))
	stopped, dead, runs := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	errtest.Must(t, stopped.Stop(time.Minute))
	errtest.Must(t, dead.Kill())
	args := []string{"recover", "--config", stopped.Config, "--lost", dead.Name, "--lost", runs.Name}
	refused := func(want string) {
		t.Helper()
		if status, out, said := clitest.Run(t, args...); status == 0 || !strings.Contains(said, runs.Name) || !strings.Contains(said, want) {
			t.Fatalf("recover beside a node that runs: status %d, want %q\n%s%s", status, want, out, said)
		}
	}
	refused(" at " + runs.GRPC)                                      // also if a busy machine makes it late
	errtest.Must(t, stopped.Configure(clusterTLS(t, mtls.Required))) // of another authority
	refused("something listens at " + runs.GRPC)
	errtest.Must(t, runs.Kill())
	if status, out, said := clitest.Run(t, args...); status != 0 {
		t.Errorf("recover when the others have ended: status %d\n%s%s", status, out, said)
	}
}
