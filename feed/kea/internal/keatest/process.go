package keatest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/porttest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// NewPair makes two Keas of one hot-standby pair, each with the HA hook's own listener, on loopback. The one that is held, if any, stays in
// state waiting until it is told ha-continue.
func NewPair(t *testing.T, held int) (keas [2]*KeaProcess, urls [2]string) {
	t.Helper()
	names := [2]string{"a", "b"}
	var peers []any
	for i, role := range []string{"primary", "standby"} {
		urls[i] = fmt.Sprintf("http://%v/", porttest.Reserve(t))
		peers = append(peers, map[string]any{"name": names[i], "url": urls[i], "role": role})
	}
	for i := range keas {
		ha := map[string]any{
			"this-server-name": names[i], "mode": "hot-standby", "heartbeat-delay": 300, "max-response-delay": 2000, "max-unacked-clients": 0, "peers": peers,
			"multi-threading": map[string]any{"enable-multi-threading": true, "http-dedicated-listener": true, "http-listener-threads": 2, "http-client-threads": 2},
		}
		if leasetest.FindKea(t).Release >= 300 {
			ha["restrict-commands"] = false // the tests ask at the hook's listener
		}
		if i == held {
			ha["state-machine"] = map[string]any{"states": []any{map[string]any{"state": "waiting", "pause": "once"}}}
		}
		keas[i] = NewKea(t, map[string]any{
			"multi-threading": map[string]any{"enable-multi-threading": true},
			"hooks-libraries": []any{
				map[string]any{"library": leasetest.FindKea(t).Hook("lease_cmds")},
				map[string]any{"library": leasetest.FindKea(t).Hook("ha"), "parameters": map[string]any{"high-availability": []any{ha}}},
			},
		})
	}
	return keas, urls
}

// KeaProcess is a real Kea: its own DHCPv6 server, or its control agent, in a folder of its own. It opens no DHCP socket.
type KeaProcess struct {
	T      *testing.T
	Dir    string
	Path   string   // of the binary
	Socket string   // of its commands
	Env    []string // further environment variables
	cmd    *exec.Cmd
}

// KeaBinary is the path of one of Kea's programs.
func KeaBinary(t *testing.T, name string) string {
	t.Helper()
	path := leasetest.FindKea(t).Program(name)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("needs %s (Debian packages kea-dhcp6-server and kea-ctrl-agent)", path)
	}
	return path
}

// NewKea writes a configuration; members change those of "Dhcp6".
func NewKea(t *testing.T, members map[string]any) *KeaProcess {
	t.Helper()
	path := KeaBinary(t, "kea-dhcp6")
	dir, err := os.MkdirTemp("", "kea") // short: a socket's path has at most 107 octets
	if err == nil {
		err = os.Chmod(dir, 0o750) // as Kea wants it from 2.6.3 on
	}
	errtest.Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	k := &KeaProcess{T: t, Dir: dir, Path: path, Socket: filepath.Join(dir, "socket")}
	k.Configure(members)
	t.Cleanup(k.kill)
	return k
}

// Configure writes Kea's configuration, with these members beside the usual ones.
func (k *KeaProcess) Configure(members map[string]any) {
	k.T.Helper()
	dhcp6 := map[string]any{
		"interfaces-config": map[string]any{"interfaces": []string{}},
		"control-socket":    map[string]any{"socket-type": "unix", "socket-name": k.Socket},
		"lease-database":    map[string]any{"type": "memfile", "persist": true, "name": filepath.Join(k.Dir, "leases.csv"), "lfc-interval": 0},
		"server-id":         map[string]any{"type": "EN", "enterprise-id": 32473, "identifier": "0A0B0C", "persist": false},
		"hooks-libraries":   []any{map[string]any{"library": leasetest.FindKea(k.T).Hook("lease_cmds")}},
		"subnet6": []any{
			map[string]any{"id": 1, "subnet": "2001:db8:1::/64", "pools": []any{map[string]any{"pool": "2001:db8:1::/80"}}, "relay": map[string]any{"ip-addresses": []string{"2001:db8:ffff::1"}}},
			map[string]any{"id": 2, "subnet": "2001:db8:2::/64"},
		},
		"loggers": []any{map[string]any{"name": "kea-dhcp6", "severity": "INFO", "output_options": []any{map[string]any{"output": filepath.Join(k.Dir, "log")}}}},
	}
	maps.Copy(dhcp6, members)
	k.Write("kea-dhcp6.conf", map[string]any{"Dhcp6": dhcp6})
}

// Write writes a JSON file into Kea's folder.
func (k *KeaProcess) Write(name string, content any) {
	k.T.Helper()
	text, err := json.Marshal(content)
	if err == nil {
		err = os.WriteFile(filepath.Join(k.Dir, name), text, 0o600)
	}
	errtest.Must(k.T, err)
}

// Start starts it and waits until it answers. arguments are the program's.
func (k *KeaProcess) Start() {
	k.T.Helper()
	k.Run("-c", filepath.Join(k.Dir, "kea-dhcp6.conf"), "-p", "10547")
	k.Until("answers commands", func() bool {
		conn, err := net.Dial("unix", k.Socket)
		return err == nil && conn.Close() == nil
	})
}

// Run starts the program with these arguments.
func (k *KeaProcess) Run(arguments ...string) {
	k.T.Helper()
	out, err := os.OpenFile(filepath.Join(k.Dir, "output"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	errtest.Must(k.T, err)
	defer out.Close()
	k.cmd = exec.Command(k.Path, arguments...)
	k.cmd.Dir = k.Dir
	k.cmd.Env = slices.Concat(os.Environ(), leasetest.Kea{}.Environment(k.Dir), k.Env)
	k.cmd.Stdout, k.cmd.Stderr = out, out
	errtest.Must(k.T, k.cmd.Start())
}

// Stop ends it, as an operator does.
func (k *KeaProcess) Stop() {
	k.T.Helper()
	errtest.Must(k.T, k.cmd.Process.Signal(syscall.SIGTERM))
	k.cmd.Wait()
	k.cmd = nil
}

func (k *KeaProcess) kill() {
	if k.cmd != nil {
		k.cmd.Process.Kill()
		k.cmd.Wait()
		k.cmd = nil
	}
	if k.T.Failed() {
		text, _ := os.ReadFile(filepath.Join(k.Dir, "output"))
		log, _ := os.ReadFile(filepath.Join(k.Dir, "log")) // Kea keeps running after some errors, such as a port in use
		k.T.Logf("Kea said:\n%.2000s%.2000s", text, bytes.Join(regexp.MustCompile(`.* (ERROR|FATAL) .*\n`).FindAll(log, -1), nil))
	}
}

// Until waits for a condition.
func (k *KeaProcess) Until(what string, ok func() bool) { waittest.Until(k.T, "Kea "+what, ok) }

// Command sends a command over the socket, without the code under test, and decodes the arguments of its answer.
func (k *KeaProcess) Command(name string, arguments, into any) error {
	k.T.Helper()
	conn, err := net.Dial("unix", k.Socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	request := map[string]any{"command": name}
	if arguments != nil {
		request["arguments"] = arguments
	}
	text, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if _, err := conn.Write(text); err != nil {
		return err
	}
	text, err = io.ReadAll(conn)
	if err != nil {
		return err
	}
	var answer struct {
		Result    int
		Text      string
		Arguments json.RawMessage
	}
	if err := json.Unmarshal(text, &answer); err != nil {
		return err
	}
	if answer.Result != 0 && answer.Result != 3 {
		return errors.New(answer.Text)
	}
	if into == nil || len(answer.Arguments) == 0 {
		return nil
	}
	return json.Unmarshal(answer.Arguments, into)
}

// Must is Command, and fails the test at an error.
func (k *KeaProcess) Must(name string, arguments, into any) {
	k.T.Helper()
	if err := k.Command(name, arguments, into); err != nil {
		k.T.Fatalf("%s: %v", name, err)
	}
}

// Add has Kea take leases, by lease6-bulk-apply.
func (k *KeaProcess) Add(leases ...map[string]any) {
	k.T.Helper()
	var failed struct {
		Leases []any `json:"failed-leases"`
	}
	k.Must("lease6-bulk-apply", map[string]any{"leases": leases}, &failed)
	if len(failed.Leases) > 0 {
		k.T.Fatalf("Kea does not take %v", failed.Leases)
	}
}

// AddMany adds n leases from one of a number on.
func (k *KeaProcess) AddMany(from, n int) {
	k.T.Helper()
	for i := from; i < from+n; {
		var some []map[string]any
		for ; i < from+n && len(some) < 100; i++ {
			some = append(some, MadeLease(i))
		}
		k.Add(some...)
	}
}

// MadeLease is a lease by its number, of several sorts.
func MadeLease(i int) map[string]any {
	l := map[string]any{
		"ip-address": fmt.Sprintf("2001:db8:1::%x:%x", i>>16, i&0xffff), "duid": fmt.Sprintf("00:03:00:01:02:00:%02x:%02x:%02x:%02x", i>>24&255, i>>16&255, i>>8&255, i&255),
		"iaid": i, "subnet-id": 1, "type": "IA_NA", "preferred-lft": 3600, "valid-lft": 7200, "expire": time.Now().Unix() + 7200 - int64(i%60),
		"fqdn-fwd": i%2 == 0, "fqdn-rev": i%2 == 0, "hostname": fmt.Sprintf("h%d.example.org.", i),
		"user-context": map[string]any{"ISC": map[string]any{"relays": []any{
			map[string]any{"hop": 1, "link": "2001:db8:ffff::1", "peer": "fe80::1", "options": fmt.Sprintf("0x00120004%08X", i)}, map[string]any{"hop": 0, "link": "::", "peer": "fe80::2"},
		}}},
	}
	switch i % 10 {
	case 1:
		l["type"], l["prefix-len"], l["ip-address"] = "IA_PD", 56, fmt.Sprintf("2001:db8:%x:%x00::", 0xa000+i>>8, i&255)
	case 2:
		l["valid-lft"], l["preferred-lft"], l["expire"] = uint32(1<<32-1), uint32(1<<32-1), time.Now().Unix()+1<<32-1
	case 3:
		delete(l, "user-context")
		l["hostname"] = "caf\u00e9, & <" // three octets that Kea escapes
	case 4:
		l["state"], l["duid"] = 1, "00:00:00" // declined; since 2.4 a DUID has three octets at least
	}
	l["ip-address"] = netip.MustParseAddr(l["ip-address"].(string)).String()
	return l
}

// All is lease6-get-all, by an independent reader: text that is the same for equal leases, by address.
func (k *KeaProcess) All() map[string]string {
	k.T.Helper()
	var content struct{ Leases []PageLease }
	k.Must("lease6-get-all", nil, &content)
	out := map[string]string{}
	for _, l := range content.Leases {
		out[l.Address] = l.Summary()
	}
	return out
}

// SummaryOf returns a row as a text that tests compare.
func SummaryOf(r record.Row) string {
	relays := ""
	for _, l := range r.Relays {
		relays += fmt.Sprintf(" %d %v %v %x", l.Hop, l.Link, l.Peer, l.Options)
	}
	if !r.Leased() {
		r.Hostname, relays, r.FQDNFwd, r.FQDNRev = nil, "", false, false
	}
	return fmt.Sprintf("%v %v %x %d %d %d %d %s %d %v %v %q%s", r.Prefix, r.Kind, r.DUID, r.IAID, r.Transaction(), r.Valid, r.Preferred, r.Subnet, r.State,
		r.FQDNFwd, r.FQDNRev, r.Hostname, relays)
}

// Asks is a Control of it.
func (k *KeaProcess) Asks() *control.Control {
	return NewControl(k.T, control.ControlConfig{URL: "unix:" + k.Socket})
}

// NewControl returns a client that is closed when the test ends.
func NewControl(t testing.TB, config control.ControlConfig) *control.Control {
	t.Helper()
	c, err := control.NewControl(config)
	errtest.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

// Add4 gives Kea a lease of the address Host4(host).
func (k *KeaProcess) Add4(host int) {
	k.Must("lease4-add", map[string]any{"ip-address": Host4(host).Addr().String(), "hw-address": fmt.Sprintf("02:00:5e:00:53:%02x", host),
		"client-id": fmt.Sprintf("ff:00:%02x", host), "valid-lft": 3600}, nil)
}

// InForce is what lease6-get-all says of leases in force, in the words of the cluster's set.
func (k *KeaProcess) InForce() map[string]string {
	k.T.Helper()
	var content struct{ Leases []PageLease }
	k.Must("lease6-get-all", nil, &content)
	out := map[string]string{}
	for _, l := range content.Leases {
		if l.State != 0 || l.Valid == 0 {
			continue
		}
		bits := uint32(128)
		if l.Type == "IA_PD" {
			bits = l.PrefixLen
		}
		out[l.Address] = fmt.Sprintf("/%d %s iaid %d valid %d preferred %d cltt %d subnet %d hops %d", bits, strings.ReplaceAll(l.DUID, ":", ""), l.IAID, l.Valid,
			l.Preferred, uint32(l.CLTT), l.SubnetID, len(l.Context.ISC.Relays)+len(l.Context.ISC.RelayInfo))
	}
	return out
}

// Agent starts Kea's control agent before a Kea.
func (k *KeaProcess) Agent(members map[string]any) (hostPort string) {
	k.T.Helper()
	a := &KeaProcess{T: k.T, Dir: k.Dir, Path: KeaBinary(k.T, "kea-ctrl-agent")}
	port := porttest.Reserve(k.T).Port()
	content := map[string]any{
		"http-host": "127.0.0.1", "http-port": port,
		"control-sockets": map[string]any{"dhcp6": map[string]any{"socket-type": "unix", "socket-name": k.Socket}},
		"loggers":         []any{map[string]any{"name": "kea-ctrl-agent", "severity": "INFO", "output_options": []any{map[string]any{"output": filepath.Join(k.Dir, "agent.log")}}}},
	}
	maps.Copy(content, members)
	name := fmt.Sprintf("agent-%d.conf", port)
	a.Write(name, map[string]any{"Control-agent": content})
	a.Run("-c", filepath.Join(k.Dir, name))
	k.T.Cleanup(a.kill)
	hostPort = fmt.Sprintf("127.0.0.1:%d", port)
	a.Until("agent listens", func() bool {
		conn, err := net.Dial("tcp", hostPort)
		return err == nil && conn.Close() == nil
	})
	return hostPort
}

// Pem writes a pair of the authority's into the folder of Kea.
func (k *KeaProcess) Pem(name string, p authority.Pair) (certificate, key string) {
	k.T.Helper()
	certificate, key = filepath.Join(k.Dir, name+".crt"), filepath.Join(k.Dir, name+".key")
	for path, text := range map[string][]byte{certificate: p.Certificate, key: p.Key} {
		errtest.Must(k.T, os.WriteFile(path, text, 0o600))
	}
	return certificate, key
}
