package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/fsm/binding"
)

// otherServer is an ISC dhcpd or Kea process with which the benchmark compares DHCPv4 leasequery. The server has the generated leases, and no DHCP
// client can reach it. The agents of a keaPair run in the same way.
type otherServer struct {
	cmd     *exec.Cmd
	output  bytes.Buffer
	ended   chan struct{}
	client  *udpClient     // the client that asks ISC dhcpd
	address netip.AddrPort // where Kea answers bulk leasequery
}

// newOtherServer writes the files of a server into a new folder, and prepares the command that runs the server there.
func (m *benchRun) newOtherServer(files map[string]string, program string, args ...string) (*otherServer, error) {
	dir, err := os.MkdirTemp(m.Dir, "server")
	for name, text := range files {
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644)
		}
	}
	s := &otherServer{cmd: exec.CommandContext(m.ctx, program, args...), ended: make(chan struct{})}
	s.cmd.Dir, s.cmd.Stdout, s.cmd.Stderr = dir, &s.output, &s.output
	return s, err
}

func (s *otherServer) start() error {
	if err := s.cmd.Start(); err != nil {
		return err
	}
	go func() {
		defer close(s.ended)
		_ = s.cmd.Wait() // either stop has killed the server, or await reports its output
	}()
	return nil
}

func (s *otherServer) stop() {
	_ = s.cmd.Process.Kill() // it may have ended
	<-s.ended
	if s.client != nil {
		s.client.conn.Close()
	}
}

// await waits until the server answers. If the server ends or does not answer in time, await stops it and returns an error.
func (s *otherServer) await(ctx context.Context, answers func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // on a slow machine, two agents need minutes for two million leases
	defer cancel()
	for !answers() {
		select {
		case <-time.After(100 * time.Millisecond):
			continue
		case <-s.ended:
		case <-ctx.Done():
		}
		s.stop()
		return fmt.Errorf("it does not answer; it said: %.600s", s.output.Bytes())
	}
	return nil
}

// The two ends of the veth pair between the client and ISC dhcpd, each in a network namespace of its own.
const dhcpdAddress, dhcpdClient = "192.0.2.1", "192.0.2.2"

func (m *benchRun) startDHCPD(source *synthetic.Source) (*otherServer, error) {
	if _, err := exec.LookPath("dhcpd"); err != nil {
		return nil, err
	}
	var conf, leases strings.Builder
	conf.WriteString("authoritative; allow leasequery; subnet 192.0.2.0 netmask 255.255.255.0 {}\n")
	for r := range m.Relays {
		s := source.Subnet(r)
		fmt.Fprintf(&conf, "subnet %v netmask %v { range %v %v; }\n", s.Prefix.Addr(), net.IP(net.CIDRMask(s.Prefix.Bits(), 32)), s.First, s.Last)
	}
	now, hex := time.Now().Unix(), binding.FormatDUID
	for i := range source.Clients() {
		l := source.Client4(i)
		fmt.Fprintf(&leases, "lease %v { starts epoch %d; ends epoch %d; cltt epoch %[2]d; binding state active; next binding state free; hardware ethernet %[4]s; "+
			"uid %s; option agent.circuit-id %s; option agent.remote-id %s; option agent.unknown-12 %s; }\n", l.Address, now, now+86400, hex(l.HardwareAddress),
			hex(l.ClientID), hex(binding.SubOption(l.RelayAgentInfo, binding.SubOptionCircuitID)), hex(l.ID(binding.ByRemoteID)), hex(l.ID(binding.ByRelayID)))
	}
	// The script hides /dev/log, because dhcpd would log each query there. It starts dhcpd when its standard input is closed. By then the
	// interface exists.
	script := "read x; [ ! -e /dev/log ] || mount --bind /dev/null /dev/log; ip address add " + dhcpdAddress + "/24 dev server && ip link set server up && " +
		"exec dhcpd -4 -f --no-pid -cf dhcpd.conf -lf dhcpd.leases server"
	s, err := m.newOtherServer(map[string]string{"dhcpd.conf": conf.String(), "dhcpd.leases": leases.String()}, "sh", "-c", script)
	if err == nil {
		err = s.startBehindVeth()
	}
	if err != nil {
		return nil, fmt.Errorf("start dhcpd in a network namespace: %w", err)
	}
	return s, s.await(m.ctx, func() bool {
		answers, err := flood4(m.ctx, s.client, source, time.Millisecond)
		return answers > 0 && err == nil
	})
}

func (m *benchRun) startKea(source *synthetic.Source) (*otherServer, error) {
	version, err := exec.CommandContext(m.ctx, "kea-dhcp4", "-v").Output()
	if err != nil {
		return nil, fmt.Errorf("ask kea-dhcp4 for its version: %w", err)
	}
	if version = bytes.TrimSpace(version); string(version) < "3" {
		return nil, fmt.Errorf("kea-dhcp4 is of version %s; leasequery came with 3.0", version)
	}
	free, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("find a port for Kea: %w", err)
	}
	address := free.Addr().(*net.TCPAddr).AddrPort()
	conf := fmt.Sprintf(`{"Dhcp4": {"store-extended-info": true, "lease-database": {"type": "memfile", "name": "leases.csv", "lfc-interval": 0},
"hooks-libraries": [{"library": "libdhcp_lease_query.so", "parameters": {"requesters": ["127.0.0.1"],
  "advanced": {"bulk-query-enabled": true, "lease-query-ip": "127.0.0.1", "lease-query-tcp-port": %d}}}],
"loggers": [{"name": "kea-dhcp4", "severity": "ERROR", "output-options": [{"output": "stderr"}]}], "subnet4": [%s]}}`, address.Port(), keaSubnets4(source, m.Relays))
	var leases strings.Builder
	leases.WriteString(keaHeader4 + "\n")
	for i, expire := 0, time.Now().Unix()+86400; i < source.Clients(); i++ {
		writeKeaClient4(&leases, source.Client4(i), i%m.Relays, 86400, expire)
	}
	s, err := m.newOtherServer(map[string]string{"kea.json": conf, "leases.csv": leases.String()}, "kea-dhcp4", "-c", "kea.json")
	if err = errors.Join(err, free.Close()); err == nil {
		s.address, s.cmd.Env = address, os.Environ()
		for _, name := range []string{"KEA_DHCP_DATA_DIR", "KEA_PIDFILE_DIR", "KEA_LOCKFILE_DIR"} {
			s.cmd.Env = append(s.cmd.Env, name+"="+s.cmd.Dir)
		}
		err = s.start()
	}
	if err != nil {
		return nil, fmt.Errorf("start kea-dhcp4: %w", err)
	}
	return s, s.await(m.ctx, func() bool {
		_, err := m.stream4(address, source, 0)
		return err == nil
	})
}
