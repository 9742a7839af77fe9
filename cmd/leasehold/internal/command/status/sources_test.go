package status

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

// TestNoSourcesWithoutLeader: a node that is still joining has no sources, which proves nothing about the cluster.
func TestNoSourcesWithoutLeader(t *testing.T) {
	for missing, want := range map[string]string{"": "no agent has fed this cluster", "no leader": "may still be joining"} {
		node := (&clitest.StatusServer{AgentsMissing: missing}).Start(t)
		_, said, err := clitest.Execute(t, clitest.Root(SourcesCommand()), "sources", "--cluster", node)
		if err != nil || !strings.Contains(said, want) || strings.Count(said, "\n") != 1 {
			t.Errorf("agents missing %q: %q, %v; want %q", missing, said, err, want)
		}
	}
}
