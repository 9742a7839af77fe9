package systemtest

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

// A name from a DHCP server's configuration must not clear the operator's screen, nor pose as another row.
func TestCommandsQuoteOthersText(t *testing.T) {
	t.Parallel()
	const name = `"vlan8\u001b[2J\nanother row"`
	n := startCluster(t, 1, `name="node\e[2J\nanother row"`).Nodes[0]
	push := exec.CommandContext(clitest.Deadline(t, time.Minute), clitest.Binary(t), "feed", "push", "--source", "s", "--cluster", n.GRPC)
	push.Stdin = strings.NewReader(`{"change":"link","link":` + name + `,"prefixes":["2001:db8:a::/64"]}
{"change":"link","link":"Zürich 東","prefixes":["2001:db8:b::/64"]}
{"address":"2001:db8:a::5","duid":"000300010200000000aa","iaid":1,"valid":7200,"link":` + name + "}\n")
	if out, err := push.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for command, want := range map[string]string{"links": " s/Zürich 東 ", "bindings": "2001:db8:a::5 ", "status": `leader "node\x1b`, "members": `"node\x1b`} {
		_, out, errs := clitest.Run(t, command, "--cluster", n.GRPC)
		if strings.Contains(out+errs, "\x1b") || strings.Contains(out+errs, "\nanother") || !strings.Contains(out, want) {
			t.Errorf("%s: %q, %q; want %q", command, out, errs, want)
		}
	}
	if _, out, _ := clitest.Run(t, "links", "--json", "--cluster", n.GRPC); !strings.Contains(out, name[1:]) {
		t.Errorf("JSON does not have the name as it is: %q", out)
	}
}
