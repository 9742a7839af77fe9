package systemtest

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestNobodyAnswersHere: whoever asks on a machine without a node is told at once what to do, and so is who leaves out the brackets.
func TestNobodyAnswersHere(t *testing.T) {
	t.Parallel()
	program, host := clitest.Binary(t), netlab.New(t).Host("bare")
	for args, want := range map[string]string{
		"status":                    "connection refused|there is no /nowhere|--cluster HOST|leasehold dev",
		"query 2001:db8::1":         "[::1]:547: connection refused|--server HOST|leasehold dev",
		"watch":                     "[::1]:547: connection refused|--server HOST|leasehold dev",
		"status --cluster ::1:5555": "With port 5555 it is written [::1]:5555",
		"query 2001:db8::1 --rounds 1 --server 127.0.0.1:5470": "leasehold: 127.0.0.1:5470: connection refused|port 5470 is for --cluster",
		"query 2001:db8::1 --server ::1:99":                    "With port 99 it is written [::1]:99",
	} {
		file := os.DevNull // a node as it is without configuration
		if args == "status" {
			file = "/nowhere/node.yaml"
		}
		said, err := host.TryRun("env", append([]string{"-i", "HOME=/nowhere", cli.NodeFileVariable + "=" + file, program}, strings.Fields(args)...)...)
		if err == nil {
			t.Errorf("leasehold %s: no error", args)
		}
		for part := range strings.SplitSeq(want, "|") {
			if !strings.Contains(said, part) {
				t.Errorf("leasehold %s does not say %q:\n%s", args, part, said)
			}
		}
	}
}

// TestCommandsFindTheOtherNodesOfDev: when the first node of a cluster to try has ended, commands that are told no node ask the others.
func TestCommandsFindTheOtherNodesOfDev(t *testing.T) {
	t.Parallel()
	program, host := clitest.Binary(t), netlab.New(t).Host("laptop")
	typed := func(file, args string) []string {
		return append([]string{"-i", "HOME=/nowhere", "TMPDIR=" + t.TempDir(), cli.NodeFileVariable + "=" + file, program}, strings.Fields(args)...)
	}
	dev := host.Start("env", typed("/nowhere/node.yaml", "dev --sample")...)
	says := func(text string) {
		clitest.Until(t, clitest.Deadline(t, time.Minute), text, func() bool {
			if !dev.Running() {
				t.Fatalf("it ended: %s", dev.Output())
			}
			return strings.Contains(dev.Output(), text)
		})
	}
	says("Ctrl-C stops")
	_, first, _ := strings.Cut(dev.Output(), "node1  pid ")
	pid, err := strconv.Atoi(strings.Fields(first)[0])
	errtest.Must(t, err)
	errtest.Must(t, syscall.Kill(pid, syscall.SIGTERM)) // a process of dev's, which this test began
	says("node1 ended")
	for args, want := range map[string]string{
		"status":                                "\nnode3 ",
		"sources":                               "\nkea-a ",
		"bindings":                              "2001:db8:1000::1001 ",
		"feed push --source mine --give-up 20s": "everything is in the cluster",
	} {
		if said := host.Run("env", typed("/nowhere/node.yaml", args)...); !strings.Contains(said, want) {
			t.Errorf("leasehold %s does not say %q:\n%s", args, want, said)
		}
	}
	if said := host.Run("env", typed(os.DevNull, "query 2001:db8:1000::1001")...); !strings.Contains(said, "\n  address 2001:db8:1000::1001 ") {
		t.Errorf("leasehold query: %s", said)
	}
	dev.Stop(time.Minute)
}
