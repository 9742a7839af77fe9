package systemtest

import (
	"bufio"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// startFormerAgent has the agent of a former version feed a cluster until the test ends. The function that it returns states a lease, waits
// until it is acknowledged and every node has it, and ends it.
func startFormerAgent(t *testing.T, binary string, c *localcluster.Cluster) func() {
	t.Helper()
	agent := exec.Command(binary, "feed", "push", "--ack", "--quiet", "--give-up", "1m", "--source", "former", "--cluster", strings.Join(c.GRPC(), ","))
	in, err := agent.StdinPipe()
	errtest.Must(t, err)
	out, err := agent.StdoutPipe()
	errtest.Must(t, err)
	errtest.Must(t, agent.Start())
	t.Cleanup(func() {
		if err := in.Close(); err != nil {
			t.Error(err)
		}
		if err := agent.Wait(); err != nil && !t.Failed() {
			t.Errorf("the agent ended: %v", err)
		}
	})
	told, line := bufio.NewScanner(out), 0
	say := func(format string, address string) {
		t.Helper()
		line++
		_, err := fmt.Fprintf(in, format+"\n", address)
		errtest.Must(t, err)
		if want := fmt.Sprintf(`{"acknowledged":%d}`, line); !told.Scan() || told.Text() != want {
			t.Fatalf("the agent says %q, want %s", told.Text(), want)
		}
	}
	return func() {
		t.Helper()
		address := fmt.Sprintf("2001:db8:ffff::a%d", line)
		say(`{"address":%q,"duid":"0003000102000000ff01","iaid":1,"valid":7200}`, address)
		for _, n := range c.Nodes {
			if _, ok := listed(t, n)[address]; !ok {
				t.Errorf("%s does not have the lease that the agent stated", n.Name)
			}
		}
		say(`{"change":"end","address":%q,"reason":"released"}`, address)
	}
}
