package systemtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/programtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// proofServer is a DHCP server and its agent.
type proofServer struct {
	site          *proofSite
	host          *netlab.Host
	name          string // in `leasehold sources`
	dir, leases   string
	file          leaseFile // the judge's
	command, env  []string
	started       string // what the server logs when it serves
	binary        string // of the agent
	feed          []string
	server, agent *netlab.Process

	frozen, inMaintenance bool
}

func (l *proofLab) addServer(s *proofSite, name string) {
	dir, err := os.MkdirTemp("", "dhcp") // short, for Kea's socket
	errtest.Must(l.t, err)
	errtest.Must(l.t, os.Chmod(dir, 0o750))
	v := &proofServer{site: s, host: l.Lab.Host(name), name: name, dir: dir, leases: filepath.Join(dir, "leases"), binary: l.Nodes[0].Binary}
	v.file = leaseFile{path: v.leases, program: s.program}
	s.servers = append(s.servers, v)
	l.t.Cleanup(func() {
		if v.agent != nil {
			v.agent.Kill()
			v.server.KillGroup()
		}
		l.judge.removeLeases(v)
		errtest.Must(l.t, os.RemoveAll(dir))
	})
}

func endOf(text string, octets int) string { return text[max(0, len(text)-octets):] }

// subnets returns the first addresses of the clients' subnet and of the free one. Both have 17 bits.
func (s *proofSite) subnets() (used, free netip.Addr) {
	return netip.PrefixFrom(s.pool[0], 17).Masked().Addr(), netip.PrefixFrom(s.free, 17).Masked().Addr()
}

func (v *proofServer) writeConfig(t testing.TB, format string, args ...any) string {
	path := filepath.Join(v.dir, "conf")
	errtest.Must(t, os.WriteFile(path, fmt.Appendf(nil, format, args...), 0o600))
	return path
}

func (v *proofServer) configureKea(t testing.TB, s *proofSite) {
	kea, family := leasetest.FindKea(t), 6
	own := fmt.Sprintf(`"interfaces-config": {"interfaces": ["eth0/%v"], "service-sockets-max-retries": 1000, "service-sockets-retry-wait-time": 100},
		"server-id": {"type": "LL", "persist": false}, "preferred-lifetime": %.0f,
		"subnet6": [{"id": 1, "subnet": "%v/64", "pd-pools": [{"prefix": "2001:db8:4%x00::", "prefix-len": %d, "delegated-len": 56}]}]`,
		v.host.Addr, s.lifetime.Seconds(), s.link, s.number, 56-bits.Len(uint(s.prefixes-1)))
	if !s.ipv6 {
		used, free := s.subnets()
		pools := fmt.Sprintf(`{"pool": "%v - %v"}`, s.pool[0], s.pool[len(s.pool)-1])
		if half := len(s.pool) / 2; s.pair == "load-balancing" {
			pools = fmt.Sprintf(`{"pool": "%v - %v", "client-class": "HA_server1"}, {"pool": "%v - %v", "client-class": "HA_server2"}`,
				s.pool[0], s.pool[half-1], s.pool[half], s.pool[len(s.pool)-1])
		}
		family, own = 4, fmt.Sprintf(`"interfaces-config": {"interfaces": ["eth0/%v"], "dhcp-socket-type": "udp",
			"service-sockets-max-retries": 1000, "service-sockets-retry-wait-time": 100}, "authoritative": true,
			"subnet4": [{"id": 1, "subnet": "%v/17", "pools": [%s]}, {"id": 2, "subnet": "%v/17", "pools": [{"pool": "%v/32"}]}]`,
			v.host.Addr4, used, pools, free, s.free)
	}
	hooks := fmt.Sprintf(`{"library": %q}`, kea.Hook("lease_cmds"))
	database := fmt.Appendf(nil, `{"type": "memfile", "name": %q, "lfc-interval": 20}`, v.leases)
	if s.database != nil {
		var err error
		database, err = json.Marshal(s.database.LeaseDatabase())
		errtest.Must(t, err)
		for _, library := range kea.DatabaseHooks(s.database.Database) {
			hooks += fmt.Sprintf(`, {"library": %q}`, library)
		}
	}
	if s.pair != "" {
		v.name = fmt.Sprint("server", 1+slices.Index(s.servers, v))
		role := map[string]string{"hot-standby": "standby", "load-balancing": "secondary"}[s.pair]
		own += `, "multi-threading": {"enable-multi-threading": true, "thread-pool-size": 2}`
		hooks += fmt.Sprintf(`, {"library": %q, "parameters": {"high-availability": [{"this-server-name": %q, "mode": %q,
			"heartbeat-delay": 1000, "max-response-delay": 2500, "max-unacked-clients": 0, "sync-timeout": 3000,
			"multi-threading": {"enable-multi-threading": true, "http-dedicated-listener": true, "http-listener-threads": 2, "http-client-threads": 2},
			"peers": [{"name": "server1", "url": "http://%v:8001/", "role": "primary"}, {"name": "server2", "url": "http://%v:8001/", "role": %q}]}]}}`,
			kea.Hook("ha"), v.name, s.pair, s.servers[0].host.Addr4, s.servers[1].host.Addr4, role)
	}
	config := v.writeConfig(t, `{"Dhcp%d": {%s, "hooks-libraries": [%s], "store-extended-info": true, "valid-lifetime": %.0f,
		"control-socket": {"socket-type": "unix", "socket-name": "%s/socket"}, "lease-database": %s,
		"loggers": [{"name": "kea-dhcp%[1]d", "severity": "WARN", "output_options": [{"output": "stdout"}]},
			{"name": "kea-dhcp%[1]d.dhcp%[1]d", "severity": "INFO", "output_options": [{"output": "stdout"}]}]}}`,
		family, own, hooks, s.lifetime.Seconds(), v.dir, database)
	v.command = []string{needs(t, kea.Program(fmt.Sprint("kea-dhcp", family)), fmt.Sprintf("kea-dhcp%d-server", family)), "-c", config}
	v.env, v.started = kea.Environment(v.dir), fmt.Sprintf("DHCP%d_STARTED", family)
	v.feed = []string{"feed", "kea", "--kea-config", config}
	if s.pair != "" || s.database != nil && v == s.servers[0] {
		v.feed = append(v.feed, "--control", "unix:"+v.dir+"/socket")
	}
}

// slowDownCleanup makes Kea's cleanup take a second, as with a provider's leases. With a few leases it can be over before the agent gets a
// processor. The agent then cannot rule out a second rotation, and the archive has a gap.
func (v *proofServer) slowDownCleanup(t testing.TB) {
	path := filepath.Join(v.dir, "cleanup")
	errtest.Must(t, programtest.Write(path, fmt.Appendf(nil, "#!/bin/sh\nsleep 1\nexec '%s' \"$@\"\n", leasetest.FindKea(t).Program("kea-lfc"))))
	v.env = append(v.env, "KEA_LFC_EXECUTABLE="+path)
}

func (v *proofServer) configureDHCPD(t testing.TB, s *proofSite) {
	used, free := s.subnets()
	pair, peer := "", ""
	if i := slices.Index(s.servers, v); s.pair != "" {
		role := []string{fmt.Sprintf("primary; mclt %.0f; split 128", s.lifetime.Seconds()), "secondary"}[i]
		pair = fmt.Sprintf(`failover peer "pair" { %s; address %v; peer address %v; max-response-delay 6; max-unacked-updates 10; load balance max seconds 3; }`,
			role, v.host.Addr4, s.servers[1-i].host.Addr4)
		peer, v.name = `failover peer "pair";`, []string{"pair-primary", "pair-secondary"}[i]
	}
	config := v.writeConfig(t, `authoritative; ping-check false; dhcp-cache-threshold 0; min-lease-time 1; default-lease-time %.0f; max-lease-time %.0[1]f;
%s
subnet 192.0.2.0 netmask 255.255.255.0 { }
subnet %v netmask 255.255.128.0 { pool { %s range %v %v; } }
subnet %v netmask 255.255.128.0 { pool { %s range %v; } }
`, s.lifetime.Seconds(), pair, used, peer, s.pool[0], s.pool[len(s.pool)-1], free, peer, s.free)
	v.command = []string{needs(t, "dhcpd", "isc-dhcp-server"), "-4", "-f", "-d", "--no-pid", "-cf", config, "-lf", v.leases, netlab.Interface}
	v.started, v.feed = "Server starting service", []string{"feed", "isc-dhcp", "--dhcpd-config", config}
}

func (v *proofServer) configureDnsmasq(t testing.TB, s *proofSite) {
	s.lifetime = max(s.lifetime, 2*time.Minute) // dnsmasq gives no shorter lease
	config := v.writeConfig(t, "port=0\nno-ping\nquiet-dhcp\ndhcp-authoritative\ndhcp-lease-max=100000\ndhcp-leasefile=%s\n"+
		"dhcp-range=%v,%v,255.255.128.0,%.0f\ndhcp-range=%v,%[5]v,255.255.128.0,%.0[4]f\n", v.leases, s.pool[0], s.pool[len(s.pool)-1], s.lifetime.Seconds(), s.free)
	v.command = []string{needs(t, "dnsmasq", "dnsmasq-base"), "--no-daemon", "--conf-file=" + config}
	v.started, v.feed = "IP range", []string{"feed", "dnsmasq", "--ipv4", "--dnsmasq-config", config, "--state", filepath.Join(v.dir, "state")}
}

// start starts the DHCP server, and waits until it serves.
func (v *proofServer) start(t testing.TB) {
	if _, err := os.Stat(v.leases); err != nil && v.site.program == "dhcpd" { // dhcpd does not start without the file
		errtest.Must(t, os.WriteFile(v.leases, nil, 0o600))
	}
	clitest.Until(t, clitest.Deadline(t, proofPatience), v.host.Name+" serves", func() bool {
		cmd := exec.Command(v.command[0], v.command[1:]...)
		cmd.Env = append(os.Environ(), v.env...)
		v.server = v.host.StartCmd(cmd)
		waittest.Until(t, v.host.Name+" has started", func() bool { return !v.server.Running() || strings.Contains(v.server.Output(), v.started) })
		// kea-lfc outlives its server. Kea does not start while that runs, is just writing its PID file, or still has its server's lock.
		lfcRuns := slices.ContainsFunc([]string{"cleanup is in progress", "Unable to read PID", "cannot lock socket lockfile"}, func(text string) bool {
			return strings.Contains(v.server.Output(), text)
		})
		if !v.server.Running() && !lfcRuns {
			t.Fatalf("%s: %v\n%s", v.host.Name, v.server.Err(), v.server.Output())
		}
		return v.server.Running()
	})
}

// stop stops the DHCP server as systemd does: one that hangs is killed.
func (v *proofServer) stop() {
	v.server.Signal(syscall.SIGTERM)
	select {
	case <-v.server.Done():
	case <-time.After(15 * time.Second):
		v.server.KillGroup()
	}
}

// callKea sends a command, and returns the state in the answer, if there is one.
func (v *proofServer) callKea(command, arguments string) (state string, err error) {
	conn, err := net.Dial("unix", filepath.Join(v.dir, "socket"))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	var answer struct {
		Result    int
		Text      string
		Arguments struct{ State string }
	}
	_, err = fmt.Fprintf(conn, `{"command": %q, "arguments": {%s}}`, command, arguments)
	if err = errors.Join(err, conn.SetDeadline(time.Now().Add(time.Minute)), json.NewDecoder(conn).Decode(&answer)); err == nil && answer.Result != 0 {
		err = fmt.Errorf("%s at %s: %s", command, v.host.Name, answer.Text)
	}
	return answer.Arguments.State, err
}

// removeLeases removes the lease file, and the older ones beside it.
func (v *proofServer) removeLeases(t testing.TB) {
	files, err := filepath.Glob(v.leases + "*")
	errtest.Must(t, err)
	for _, f := range files {
		errtest.Must(t, os.RemoveAll(f))
	}
}

// startAgent gives the agent the host's name as a real machine does: with --instance it would not take its server's name.
func (v *proofServer) startAgent(t testing.TB) {
	log, err := os.OpenFile(filepath.Join(v.dir, "agent.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	errtest.Must(t, err)
	defer log.Close()
	cmd := exec.Command("unshare", append([]string{"--uts", "sh", "-c", `hostname "$0" && exec "$@"`, v.host.Name, v.binary}, v.feed...)...)
	cmd.Stderr = log
	v.agent, v.frozen = v.host.StartCmd(cmd), false
}

func (v *proofServer) readAgentLog() string {
	text, _ := os.ReadFile(filepath.Join(v.dir, "agent.log")) // only for a report
	return endOf(string(text), 2500)
}

func (v *proofServer) readServerLog() string {
	lines := slices.DeleteFunc(strings.Split(v.server.Output(), "\n"), func(line string) bool { return strings.Contains(line, "logger_lockfile") })
	return endOf(strings.Join(lines, "\n"), 2500)
}
