package simtest

import (
	"fmt"
	"net"
	"time"
)

const dhcpdHeader = "# This lease file was written by isc-dhcp-4.4.3-P1\n\nauthoring-byte-order little-endian;\n\n"

func (s *server) formatDhcpdConfig() string {
	return fmt.Sprintf(`dhcp-cache-threshold 0;
default-lease-time %[1]d;
max-lease-time %[1]d;
failover peer "pair" {
  %s;
  peer address 192.0.2.%d;
}
subnet 198.51.100.0 netmask 255.255.255.0 {
  pool { failover peer "pair"; range %v %v; }
}
`, s.pair.lifetime(), [...]string{"primary", "secondary"}[s.index], 2-s.index, addressIPv4(0), addressIPv4(poolSize))
}

func dhcpdTime(seconds int64) string {
	t := time.Unix(seconds, 0).UTC()
	return fmt.Sprintf("%d %s", t.Weekday(), t.Format("2006/01/02 15:04:05"))
}

func (s *server) formatFailoverState() string {
	state := "communications-interrupted"
	if s.state == paired {
		state = "normal"
	}
	now := dhcpdTime(s.computer.now().Unix())
	return fmt.Sprintf("\nfailover peer \"pair\" state {\n  my state %s at %s;\n  partner state normal at %[2]s;\n}\n", state, now)
}

func (s *server) formatDhcpdLease(r record, e event) string {
	ends, state, agent, cltt := r.stamp+s.pair.lifetime(), "active", "", fmt.Sprintf("  cltt %s;\n", dhcpdTime(r.stamp))
	switch {
	case e == released:
		ends, state = r.ended, "released"
	case e == expired:
		state = "expired"
	case r.port != 0:
		agent = fmt.Sprintf("  option agent.circuit-id \"%d\";\n", r.port)
	default: // the client has talked to the partner
		cltt = ""
	}
	return fmt.Sprintf("lease %v {\n  starts %s;\n  ends %s;\n%s  binding state %s;\n  hardware ethernet %v;\n%s}\n",
		r.lease.address, dhcpdTime(r.stamp), dhcpdTime(ends), cltt, state, net.HardwareAddr(macOf(r.lease.client)), agent)
}
