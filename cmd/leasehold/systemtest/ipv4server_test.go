package systemtest

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// printsInTime runs a command until it has this exit status and prints this text.
func printsInTime(t *testing.T, status int, want string, args ...string) {
	t.Helper()
	var last string
	defer func() {
		if last != "" {
			t.Logf("leasehold %q: %s", args, last)
		}
	}()
	clitest.Until(t, clitest.Deadline(t, time.Minute), fmt.Sprintf("status %d and %q", status, want), func() bool {
		got, stdout, stderr := clitest.Run(t, args...)
		if last = fmt.Sprintf("status %d\n%s%s", got, stdout, stderr); got == status && strings.Contains(last, want) {
			last = ""
		}
		return last == ""
	})
}

// TestNodesAnswerIPv4: three nodes, from the policy over a reload to a planned stop.
func TestNodesAnswerIPv4(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := startCluster(t, 3, "leasequery.listen_ipv4=127.0.0.1:0", "drain.delay=10m")
	cluster := "--cluster=" + strings.Join(c.GRPC(), ",")
	var servers []string
	for _, n := range c.Nodes {
		var m []string
		clitest.Until(t, clitest.Deadline(t, time.Minute), "the node logs its address", func() bool {
			m = regexp.MustCompile(`listening for DHCPv4 leasequery.*(127\.0\.0\.1:\d+)`).FindStringSubmatch(nodeLog(t, n))
			return m != nil
		})
		servers = append(servers, "--server="+m[1])
		t.Cleanup(func() { _ = n.Kill() }) // it would drain for ten minutes; one has ended before
	}
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the leases are pushed", func() bool {
		push := exec.Command(clitest.Binary(t), "feed", "push", "--source=kea", "--resync", cluster)
		push.Stdin = strings.NewReader(`{"change":"link","link":"a","prefixes":["198.51.100.0/24"],"pools":["198.51.100.8/31"]}
{"address":"198.51.100.9","mac":"02:00:5e:00:53:01","valid":4294967295,"age_seconds":0,"relay_id":"626e67","remote_id":"text:4930","host_name":"tv"}`)
		return push.Run() == nil
	})
	printsInTime(t, 4, "leasehold relays add this-machine 127.0.0.1", "query", "all", servers[0])
	printsInTime(t, 0, "", "relays", "add", "cmts", "127.0.0.1", cluster)
	for _, server := range servers {
		printsInTime(t, 0, `{"address":"198.51.100.9","state":"active","hardware_type":1,"mac":"02:00:5e:00:53:01","valid":4294967295,`, "query", "198.51.100.9", "--json", server)
	}
	printsInTime(t, 3, "DHCPLEASEUNASSIGNED", "query", "198.51.100.8", servers[1])
	printsInTime(t, 0, `host name     "tv"`, "query", "mac", "02-00-5E-00-53-01", servers[0])
	printsInTime(t, 0, "address 198.51.100.9  active  valid infinite", "query", "-4", "relay-id", "bng", servers[1])
	for _, id := range []string{"4930", "text:4930", "34:39:33:30"} {
		printsInTime(t, 0, "198.51.100.9", "query", "-4", "remote-id", id, servers[1])
		printsInTime(t, 0, "198.51.100.9", "bindings", "-4", "--remote-id", id, cluster)
	}
	printsInTime(t, 1, "--agent is empty", "sources", "forget", "kea", "--missing", "--agent=", cluster)
	printsInTime(t, 0, "address 198.51.100.8  available", "query", "all", servers[2])

	// An ARRIS that was left at its default.
	arris, err := net.Dial("udp4", strings.TrimPrefix(servers[2], "--server="))
	errtest.Must(t, err)
	defer arris.Close()
	draft := (&requestor4.Query{Address: netip.MustParseAddr("198.51.100.9")}).AppendUDP(nil, 1, netip.MustParseAddr("127.0.0.1"))
	draft[242] = 13
	_, err = arris.Write(draft)
	errtest.Must(t, err)
	printsInTime(t, 0, "cable source-verify leasequery version rfc-4388", "relays", "cmts", cluster)

	first := c.Nodes[0]
	if log := reconfigure(t, first, "", `requestors=[{prefixes: [127.0.0.1/32], restricted: {}}]`); !strings.Contains(log, config.NoIPv4) {
		t.Errorf("a stanza that can match no IPv4 lease was not refused:\n%s", log)
	}
	reconfigure(t, first, "", `requestors=[{prefixes: [127.0.0.1/32], query_types: [address, mac]}]`, "sensitive_options_ipv4=[12, 91]")
	printsInTime(t, 4, "NotAllowed: query_types", "query", "all", servers[0])
	printsInTime(t, 0, `"valid":4294967295,"relay_agent_info"`, "query", "198.51.100.9", "--json", servers[0])

	// While it drains it answers; afterwards the next server is asked.
	errtest.Must(t, first.Signal(syscall.SIGTERM))
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the node drains", func() bool { return strings.Contains(nodeLog(t, first), "drain begins") })
	printsInTime(t, 0, "198.51.100.9", "query", "198.51.100.9", servers[0])
	printsInTime(t, 0, "198.51.100.9", "query", "mac", "02:00:5e:00:53:01", "--tcp", servers[0])
	errtest.Must(t, first.Stop(time.Minute))
	printsInTime(t, 0, "198.51.100.9", "query", "198.51.100.9", servers[0], servers[1])
	printsInTime(t, 0, "198.51.100.8", "query", "all", servers[0], servers[1])
}
