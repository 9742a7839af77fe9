package simtest

import (
	"cmp"
	"fmt"
	"net"
	"time"
)

const dhcpdHeader = "# This lease file was written by isc-dhcp-4.4.3-P1\n\nauthoring-byte-order little-endian;\n\n"

func (s *server) formatDhcpdConfig() string {
	var peer, ofPool string
	if !s.pair.isSingle() {
		peer = fmt.Sprintf(`failover peer "pair" { %s; peer address 192.0.2.%d; }`, [...]string{"primary", "secondary"}[s.index], 2-s.index)
		ofPool = `failover peer "pair";`
	}
	return fmt.Sprintf(`dhcp-cache-threshold 0;
default-lease-time %[1]d;
max-lease-time %[1]d;
%s
subnet 198.51.100.0 netmask 255.255.255.0 {
  pool { %s range %v %v; }
}
`, s.pair.lifetime(), peer, ofPool, addressIPv4(0), addressIPv4(poolSize))
}

func dhcpdTime(seconds int64) string {
	t := time.Unix(seconds, 0).UTC()
	return fmt.Sprintf("%d %s", t.Weekday(), t.Format("2006/01/02 15:04:05"))
}

func (s *server) formatFailoverState() string {
	if s.pair.isSingle() {
		return ""
	}
	state, partner := "communications-interrupted", "normal"
	switch {
	case s.state == paired:
		state = "normal"
	case s.state == recovering:
		state, partner = "recover-wait", "partner-down"
	case s.startedEmpty:
		state, partner = "recover", "unknown-state"
	case s.partner().state == recovering:
		state, partner = "partner-down", "recover"
	}
	since := dhcpdTime(cmp.Or(s.stateStamp, s.computer.now().Unix()))
	return fmt.Sprintf("\nfailover peer \"pair\" state {\n  my state %s at %s;\n  partner state %s at %[2]s;\n}\n", state, since, partner)
}

func (s *server) formatDhcpdLease(r record, e event) string {
	b := s.blocks[r.lease.address]
	ends, state := r.stamp+r.valid, "active"
	switch e {
	case released:
		ends, state = r.ended, "released"
	case expired:
		state = "expired"
	}
	if e == released && (b.atsfp != 0 || s.pair.isSingle()) { // all servers know of it
		state, b.circuit = "free", 0
	}
	client := fmt.Sprintf("  hardware ethernet %v;\n", net.HardwareAddr(macOf(r.lease.client)))
	if e == released && r.lease.declined { // dhcpd marks a declined address as abandoned, and records no client for it
		ends, state, client, b.circuit = r.ended+s.pair.lifetime(), "abandoned", "", 0
	}
	text := fmt.Sprintf("lease %v {\n", r.lease.address)
	names := []string{"starts", "ends", "tstp", "tsfp", "atsfp", "cltt"}
	for i, at := range []int64{r.stamp, ends, b.tstp, b.tsfp, b.atsfp, b.cltt} {
		if at != 0 {
			text += fmt.Sprintf("  %s %s;\n", names[i], dhcpdTime(at))
		}
	}
	text += fmt.Sprintf("  binding state %s;\n", state) + client
	if b.circuit != 0 {
		text += fmt.Sprintf("  option agent.circuit-id \"%d\";\n", b.circuit)
	}
	return text + "}\n"
}
