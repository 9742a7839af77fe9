package systemtest

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

// TestFeedOnceGivesUp: a command that a timer runs ends, with a status that tells, and says of each node why it did not take the leases.
func TestFeedOnceGivesUp(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"feed kea --once --leases " + sampleLeases, "feed push"} {
		status, out, said := clitest.Run(t, append(strings.Fields(args), "--source", "kea", "--give-up", "200ms", "--cluster", "127.0.0.1:1,127.0.0.1:2")...)
		if status != 1 || out != "" {
			t.Errorf("%s: status %d, %s", args, status, out)
		}
		for _, want := range []string{
			"Start a node, or name another with --cluster HOST (address from: --cluster). The command gives up after 200ms (--give-up)",
			"leasehold: no node of the cluster accepted anything for ", "\nfeed 127.0.0.1:1: dial tcp 127.0.0.1:1: connect: connection refused\n",
			"\nfeed 127.0.0.1:2: dial tcp 127.0.0.1:2: connect: connection refused\n", "from: --cluster. ", cli.ClusterVariable + "=HOST",
		} {
			if !strings.Contains(said, want) {
				t.Errorf("%s does not say %q:\n%s", args, want, said)
			}
		}
	}
}
