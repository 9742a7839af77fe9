package systemtest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// loopbackOfItsOwn is an address of this machine at which nobody else has a node, on the usual port or another.
func loopbackOfItsOwn() string {
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), 1+rand.IntN(254), 1+rand.IntN(254))
}

// TestNodesWithoutPort: commands and agents find a node that is named without the port of its gRPC.
func TestNodesWithoutPort(t *testing.T) {
	t.Parallel()
	host := loopbackOfItsOwn()
	startCluster(t, 1, "grpc.listen="+host+":"+config.GRPCPort)
	for _, args := range []string{
		"status", "links", "feed kea --once --source once --leases " + sampleLeases, "sources",
	} {
		if status, out, errs := clitest.Run(t, append(strings.Fields(args), "--cluster", host)...); status != 0 || out == "" {
			t.Errorf("%s: status %d\n%s%s", args, status, out, errs)
		}
	}
	requireFeederFeeds(t, host)
}

// requireFeederFeeds runs an agent by a configuration file that names a node, until the node lists it.
func requireFeederFeeds(t *testing.T, node string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "feed.yaml")
	leases, err := filepath.Abs(sampleLeases)
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(file, fmt.Appendf(nil, "cluster: [%q]\nhttp: {listen: \"\"}\nsources: [{name: followed, kea: {leases: %q}}]\n", node, leases), 0o644))
	agent := exec.Command(clitest.Binary(t), "feed", "--config", file)
	var said strings.Builder
	agent.Stderr = &said
	errtest.Must(t, agent.Start())
	defer func() {
		errtest.Must(t, agent.Process.Signal(syscall.SIGTERM))
		if err := agent.Wait(); err != nil {
			t.Errorf("the agent: %v\n%s", err, said.String())
		}
	}()
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the agent is listed", func() bool {
		_, out, _ := clitest.Run(t, "sources", "--cluster", node)
		return strings.Contains(out, "followed")
	})
}
