package systemtest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// singleNode is a host of its own with the configuration of a single node.
type singleNode struct {
	*netlab.Host
	t      *testing.T
	binary string
	dir    string
}

func newSingleNode(t *testing.T, more string) singleNode {
	t.Helper()
	t.Parallel()
	m := singleNode{netlab.New(t).Host("node"), t, clitest.Binary(t), t.TempDir()}
	errtest.Must(t, os.WriteFile(filepath.Join(m.dir, "node.yaml"), []byte("name: node1\ndata_dir: "+m.dir+"/data\ninsecure: true\ndrain: {delay: 0s}\n"+
		"requestors: [{name: all, prefixes: [\"::/0\"]}]\n"+more), 0o600))
	return m
}

// shell runs a command in the machine's folder; $0 is the program.
func (m singleNode) shell(command string) *netlab.Process {
	return m.Start("sh", "-c", "cd "+m.dir+"; "+command, m.binary)
}

// serves feeds a lease, and requires that the node answers with it at the address, over TCP and UDP, and is ready.
func (m singleNode) serves(address string) {
	m.t.Helper()
	const lease = `{"address":"2001:db8:1::1","duid":"00030001020000000001","iaid":1,"valid":7200}`
	m.Run("sh", "-c", `echo '`+lease+`' | "$0" feed push --source a --cluster 127.0.0.1`, m.binary)
	m.Run(m.binary, "ready", "--http", "127.0.0.1:5473")
	for _, flags := range [][]string{nil, {"--udp"}} {
		if out := m.Run(m.binary, append([]string{"query", "2001:db8:1::1", "--server", address}, flags...)...); !strings.Contains(out, "2001:db8:1::1 ") {
			m.t.Errorf("query %v: %s", flags, out)
		}
	}
}

func (m singleNode) await(p *netlab.Process, text string) {
	m.t.Helper()
	clitest.Until(m.t, clitest.Deadline(m.t, time.Minute), "the log has: "+text, func() bool { return strings.Contains(p.Output(), text) })
}

// Programs leak connections to every port at once, each more than the node has files.
func TestLeakedConnectionsShutNobodyOut(t *testing.T) {
	const files = 500
	m := newSingleNode(t, "bulk: {max_connections: 2000}\ncluster: {join: [\"127.0.0.1:5472\"]}\n")
	node := m.shell(fmt.Sprintf(`ulimit -n %d; exec "$0" server --config node.yaml`, files))
	m.await(node, "node is ready")
	for address, hello := range map[string]string{
		"[::1]:547": "", "127.0.0.1:5471": "", "127.0.0.1:5472": "",
		"127.0.0.1:5470": "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00",
		"127.0.0.1:5473": "GET /readyz HTTP/1.1\r\nHost: node1\r\n\r\n",
	} {
		for range files {
			c, err := m.Dial(t.Context(), net.Dialer{Timeout: time.Minute}, "tcp", address)
			errtest.Must(t, err)
			defer c.Close()
			_, _ = c.Write([]byte(hello)) // the node may have closed it already
		}
	}
	m.serves("::1")
	for _, text := range []string{"lowered bulk.max_connections", "port=http peer=127.0.0.1", "port=grpc peer=127.0.0.1", "port=gossip peer=127.0.0.1"} {
		m.await(node, text)
	}
	if strings.Contains(node.Output(), "too many open files") {
		t.Error(node.Output())
	}
}

func TestNodeOutlivesTheReaderOfItsLog(t *testing.T) {
	for _, how := range []string{"ends", "stalls"} {
		t.Run(how, func(t *testing.T) {
			m := newSingleNode(t, "audit: {file: log}\n")
			errtest.Must(t, unix.Mkfifo(filepath.Join(m.dir, "log"), 0o600))
			reader, node := m.shell("exec cat log"), m.shell(`exec "$0" server --config node.yaml 2>log`)
			m.await(reader, "node is ready")
			if how == "ends" {
				reader.Kill()
			} else {
				reader.Freeze()
				_, _ = m.TryRun("dd", "if=/dev/zero", "of="+m.dir+"/log", "bs=1", "count=1M", "oflag=nonblock") // fails when the pipe is full
			}
			m.serves("::1")
			node.Signal(syscall.SIGTERM)
			clitest.Until(t, clitest.Deadline(t, time.Minute), "the node has stopped", func() bool { return !node.Running() })
			errtest.Must(t, node.Err())
			reader.Kill()
		})
	}
}

func TestAddressesThatComeLater(t *testing.T) {
	const virtual, own = "2001:db8:547::547", "2001:db8:547::111"
	m := newSingleNode(t, fmt.Sprintf("leasequery: {listen: \"[%s]:547\"}\nraft: {listen: \"[%s]:5471\"}\n", virtual, own))
	for name, nat := range map[string]bool{"raft": true, "http": false} {
		refused := m.shell(`exec "$0" server --config node.yaml --set raft.listen=127.0.0.1:5471 --set ` + name + ".listen=198.51.100.1:1")
		if m.await(refused, "does not have that address"); strings.Contains(refused.Output(), "NAT") != nat {
			t.Errorf("%s.listen: %s", name, refused.Output())
		}
		<-refused.Done()
	}
	m.Sysctl("net/ipv6/conf/"+netlab.Interface+"/accept_dad", "1")
	m.Sysctl("net/ipv6/conf/"+netlab.Interface+"/dad_transmits", "1")
	m.Run("ip", "address", "add", own+"/64", "dev", netlab.Interface) // tentative for a second
	node := m.shell(`exec "$0" server --config node.yaml`)
	m.await(node, "node is ready")
	m.Run("ip", "address", "add", virtual+"/64", "dev", netlab.Interface, "nodad")
	m.serves(virtual)
	if n := strings.Count(node.Output(), "does not have the address"); n != 1 {
		t.Errorf("the log says it %d times:\n%s", n, node.Output())
	}
}
