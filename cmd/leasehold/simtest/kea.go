package simtest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// object is a JSON object.
type object = map[string]any

func encode(v any) string {
	text, err := json.Marshal(v)
	must(err)
	return string(text)
}

func (s *server) keaHeader() string {
	if s.pair.ipv4 {
		return "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context\n"
	}
	return "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n"
}

// userContext returns the relay data of a record, as Kea stores it.
func (s *server) userContext(r record) object {
	l, port := r.lease, strconv.Itoa(r.port)
	if s.pair.ipv4 {
		return object{"ISC": object{"relay-agent-info": fmt.Sprintf("0x01%02X%X", len(port), port)}}
	}
	remoteID, err := l.link.remoteID().AppendBinary(nil)
	must(err)
	options := fmt.Sprintf("0x0012%04X%X0035000A%X%X", len(port), port, l.link.relayID(), remoteID)
	return object{"ISC": object{"relays": []object{{"hop": 0, "link": l.link.relay(), "peer": nextHop(l.client, r.port), "options": options}}}}
}

// formatKeaRow writes a release like a deletion, as Kea before 3.0 does.
func (s *server) formatKeaRow(r record, e event) string {
	l, valid, state := r.lease, s.pair.lifetime(), 0
	switch e {
	case released:
		valid = 0
	case expired:
		state = 2
	}
	if e == released && l.declined { // Kea keeps a line for a declined address, but without a client
		return fmt.Sprintf("%v,,,%d,%d,1,0,0,,1,\n", l.address, s.pair.lifetime(), r.ended+s.pair.lifetime())
	}
	context := strings.ReplaceAll(encode(s.userContext(r)), ",", "&#x2c")
	if s.pair.ipv4 {
		return fmt.Sprintf("%v,%v,,%d,%d,1,0,0,,%d,%s\n", l.address, net.HardwareAddr(macOf(l.client)), valid, r.stamp+valid, state, context)
	}
	return fmt.Sprintf("%v,%v,%d,%d,%d,%d,2,1,56,0,0,,,%d,%s,,\n", l.address, net.HardwareAddr(duidOf(l.client)), valid, r.stamp+valid, l.link.number,
		valid, state, context)
}

// keaLease returns a record as Kea's commands list it.
func (s *server) keaLease(r record) object {
	l := r.lease
	o := object{"ip-address": l.address, "cltt": r.stamp, "valid-lft": s.pair.lifetime(), "subnet-id": l.link.number, "state": 0,
		"fqdn-fwd": false, "fqdn-rev": false, "hostname": "", "user-context": s.userContext(r)}
	if s.pair.ipv4 {
		o["hw-address"] = net.HardwareAddr(macOf(l.client)).String()
		return o
	}
	o["duid"], o["iaid"], o["type"], o["prefix-len"] = net.HardwareAddr(duidOf(l.client)).String(), 1, "IA_PD", 56
	o["preferred-lft"] = s.pair.lifetime()
	return o
}

func (s *server) formatKeaConfig() string {
	ha := object{"this-server-name": fmt.Sprint("dhcp", s.index+1), "mode": "hot-standby", "peers": []object{
		{"name": "dhcp1", "url": "http://192.0.2.1:8000/", "role": "primary"}, {"name": "dhcp2", "url": "http://192.0.2.2:8000/", "role": "standby"}}}
	c := object{"store-extended-info": true, "valid-lifetime": s.pair.lifetime(), "lease-database": object{"type": "memfile", "name": s.leaseFile()},
		"hooks-libraries": []object{{"library": "libdhcp_lease_cmds.so"}, {"library": "libdhcp_ha.so", "parameters": object{"high-availability": []object{ha}}}}}
	if s.pair.isSingle() {
		c["hooks-libraries"] = []object{{"library": "libdhcp_lease_cmds.so"}}
	}
	if s.pair.ipv4 {
		c["subnet4"] = []object{{"id": 1, "subnet": "198.51.100.0/24", "pools": []object{{"pool": fmt.Sprint(addressIPv4(0), "-", addressIPv4(poolSize))}}}}
		return encode(object{"Dhcp4": c})
	}
	var subnets []object
	for _, l := range s.pair.world.links {
		subnets = append(subnets, object{"id": l.number, "subnet": l.subnet(), "pd-pools": []object{{"prefix": l.prefix(0), "prefix-len": 48, "delegated-len": 56}}})
	}
	c["subnet6"] = subnets
	return encode(object{"Dhcp6": c})
}

// keaCommand is a request at Kea's control socket.
type keaCommand struct {
	Command   string
	Arguments struct {
		Name, From string
		Limit      int
		Address    netip.Addr `json:"ip-address"`
		MAC        string     `json:"hw-address"`
	}
}

// The results of Kea's commands.
const (
	keaSuccess     = 0
	keaUnsupported = 2
	keaEmpty       = 3
)

// serveCommands answers at Kea's control socket until that is closed.
func (s *server) serveCommands(socket net.Listener) {
	for {
		conn, err := socket.Accept()
		if err != nil {
			return
		}
		var c keaCommand
		if json.NewDecoder(conn).Decode(&c) == nil {
			s.pair.world.with(func() {
				result, arguments := s.answer(c)
				fmt.Fprint(conn, encode(object{"result": result, "text": c.Command, "arguments": arguments}))
			})
		}
		conn.Close()
	}
}

func (s *server) answer(c keaCommand) (result int, arguments any) {
	list := func(matches func(*lease) bool) (int, any) {
		var leases []object
		for _, r := range s.sortedRecords() {
			if matches(r.lease) && (c.Arguments.Limit == 0 || len(leases) < c.Arguments.Limit) {
				leases = append(leases, s.keaLease(r))
			}
		}
		if leases == nil {
			return keaEmpty, nil
		}
		return keaSuccess, object{"leases": leases, "count": len(leases)}
	}
	switch c.Command {
	case "status-get":
		return keaSuccess, s.keaStatus()
	case "config-get":
		return keaSuccess, json.RawMessage(s.formatKeaConfig())
	case "statistic-get", "statistic-get-all":
		return keaSuccess, s.keaStatistics(c.Arguments.Name)
	case "lease6-get-page", "lease4-get-page":
		from, _ := netip.ParseAddr(c.Arguments.From) // "start" is before all addresses
		return list(func(l *lease) bool { return from.Less(l.address) })
	case "lease4-get-by-hw-address":
		return list(func(l *lease) bool { return net.HardwareAddr(macOf(l.client)).String() == c.Arguments.MAC })
	case "lease6-get", "lease4-get":
		if r, ok := s.records[c.Arguments.Address]; ok {
			return keaSuccess, s.keaLease(r)
		}
		return keaEmpty, nil
	}
	return keaUnsupported, nil
}

// listScopes returns whose clients Kea serves. In hot-standby, all are those of the primary.
func (s *server) listScopes() []string {
	if s.state == alone || (s.index == 0 && s.state != starting) {
		return []string{s.pair.servers[0].computer.name}
	}
	return []string{}
}

func (s *server) keaStatus() object {
	seconds := func(t time.Time) int { return int(time.Since(t) / time.Second) }
	state, partner := map[serverState]string{starting: "waiting", paired: "hot-standby", interrupted: "hot-standby", alone: "partner-down", terminated: "terminated"}[s.state], "unavailable"
	if s.state == paired {
		partner = state
	} else if s.state == terminated || s.pair.isConnected() && s.pair.isTerminated() {
		partner = "terminated"
	}
	status := object{"pid": s.pid, "uptime": seconds(s.started), "reload": seconds(s.loaded), "sockets": object{"status": "ready"},
		"high-availability": []object{{"ha-mode": "hot-standby", "ha-servers": object{"local": object{"state": state, "scopes": s.listScopes()},
			"remote": object{"age": seconds(s.contact), "last-state": partner, "last-scopes": s.partner().listScopes(),
				"communication-interrupted": time.Since(s.contact) >= takeOver}}}}}
	if s.pair.isSingle() {
		delete(status, "high-availability")
	}
	return status
}

// keaStatistics returns the statistic with the name, or all of them.
func (s *server) keaStatistics(name string) object {
	counts := map[string]int{"pkt6-received": s.granted, "cumulative-assigned-nas": 0, "cumulative-assigned-pds": s.granted, "subnet[1].total-nas": 0}
	if s.pair.ipv4 {
		counts = map[string]int{"pkt4-received": s.granted, "cumulative-assigned-addresses": s.granted, "subnet[1].total-addresses": poolSize + 1}
	}
	all := object{}
	for each, count := range counts {
		if name == "" || name == each {
			all[each] = [][]any{{count, fmt.Sprintf("%s%03d", s.loaded.Format("2006-01-02 15:04:05.000"), s.index)}}
		}
	}
	return all
}
