package simtest

import (
	"fmt"
	"net"
	"os"
	"slices"
)

func (s *server) formatDnsmasqConfig() string {
	return fmt.Sprintf("dhcp-leasefile=%s\ndhcp-range=%v,%v,255.255.255.0,%d\n", s.leaseFile(), addressIPv4(0), addressIPv4(poolSize), s.pair.lifetime())
}

// rewriteDnsmasqFile writes all leases into the open file, the newest client first. dnsmasq does so after each change.
func (s *server) rewriteDnsmasqFile() {
	records := s.sortedRecords()
	slices.SortFunc(records, func(a, b record) int { return b.lease.client - a.lease.client })
	var text []byte
	for _, r := range records {
		text = fmt.Appendf(text, "%d %v %v * *\n", r.stamp+r.valid, net.HardwareAddr(macOf(r.lease.client)), r.lease.address)
	}
	must(s.file.Truncate(0))
	_, err := s.file.Write(text)
	must(err)
	if s.writesFile() { // the agent dates leases by the file's time
		must(os.Chtimes(s.leaseFile(), s.computer.now(), s.computer.now()))
		s.notify()
	}
}
