package config

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/protocol/leasequery"
)

// checkIPv4 checks a node's settings for DHCPv4 leasequery.
func (c *checker) checkIPv4(cfg *Config) {
	const key = "leasequery.listen_ipv4"
	c.checkOptionsIPv4("sensitive_options_ipv4", cfg.SensitiveIPv4)
	if a := cfg.Leasequery.ServerIDIPv4; a.IsValid() && (!isMachineIPv4(a) || a.IsUnspecified()) {
		c.errorf("leasequery.server_id_ipv4", "%v is not an IPv4 address of a machine: want the address that relays ask, such as 192.0.2.67", a)
	}
	at := cfg.Leasequery.ListenIPv4
	if !at.IsValid() {
		return
	}
	if a := at.Addr(); !isMachineIPv4(a) {
		c.errorf(key, `%v is not an IPv4 address of a machine: want ADDRESS:PORT, such as "192.0.2.67:67" or "0.0.0.0:67"`, a)
	}
	if cfg.TLS.Mode == TLSRequired {
		c.warnf(key, "DHCPv4 leasequery has no TLS: in spite of tls.mode, requestors get IPv4 leases in clear text")
	}
	for i := range cfg.Requestors {
		if cfg.Requestors[i].SeesNoIPv4() {
			c.errorf(fmt.Sprintf("requestors[%d].restricted", i), "%s", NoIPv4)
		}
	}
}

func isMachineIPv4(a netip.Addr) bool {
	return a.Is4() && !a.IsMulticast() && a != netip.AddrFrom4([4]byte{255, 255, 255, 255})
}

// NoIPv4 is the error message for a requestor whose restriction can match no IPv4 lease. See Requestor.SeesNoIPv4.
const NoIPv4 = "can match no IPv4 lease, because DHCPv4 servers do not store the relay's address: add IPv4 prefixes to links, or relay_ids; " +
	"or remove the IPv4 prefixes of this requestor"

// SeesNoIPv4 reports whether the requestor may query from IPv4 addresses, but has a restriction that can match no IPv4 lease. Nodes refuse the
// DHCPv4 queries of such a requestor.
func (r *Requestor) SeesNoIPv4() bool {
	return r.Restricted != nil && slices.ContainsFunc(r.Prefixes, func(p netip.Prefix) bool { return p.Addr().Is4() }) &&
		!(&leasequery.Restriction{Links: r.Restricted.Links, RelayIDs: r.Restricted.RelayIDBytes()}).MatchesIPv4()
}

func (c *checker) checkOptionsIPv4(key string, codes []uint16) {
	for i, code := range codes {
		if code < 1 || code > 254 {
			c.errorf(fmt.Sprintf("%s[%d]", key, i), "%d, want the code of a DHCPv4 option: 1 to 254", code)
		}
	}
}
