package histories

import "fmt"

// software is a DHCP server program. They differ in what they write for a release, and in what they tell a partner.
type software string

const (
	kea2  software = "kea2" // deletes a released lease
	kea3  software = "kea3" // keeps it, in the state released
	dhcpd software = "dhcpd"
)

// layout says how many servers there are, and how they reach the cluster.
type layout string

const (
	single     layout = "single"
	pair       layout = "pair"     // each server has its own data, and updates its partner
	database   layout = "database" // two servers share their data, and the agents of both read it
	twoSources layout = "sources"  // a pair whose agents have different names for their source
)

type family int

const (
	ipv4 family = 4
	ipv6 family = 6
)

// kind is what stays the same throughout a history.
type kind struct {
	layout   layout
	software software
	family   family
}

func (k kind) String() string { return fmt.Sprintf("%s-%s-v%d", k.layout, k.software, k.family) }

func (k kind) hasPartners() bool { return k.layout == pair || k.layout == twoSources }

func (k kind) serverCount() int {
	if k.layout == single {
		return 1
	}
	return 2
}

// sourceOf returns the name and the number of a server's source. The store numbers sources as they appear, and agents start in order.
func (k kind) sourceOf(server int) (string, uint16) {
	if k.layout == twoSources {
		return "dhcp-" + agentName(server), uint16(1 + server)
	}
	return "dhcp", 1
}

func agentName(server int) string { return string(rune('a' + server)) }

// keaKinds returns both versions of Kea in both families.
func keaKinds(l layout) []kind {
	return []kind{{l, kea2, ipv6}, {l, kea3, ipv6}, {l, kea2, ipv4}, {l, kea3, ipv4}}
}

// pairKinds returns every program that can have a partner. The failover of dhcpd is only for DHCPv4.
func pairKinds(l layout) []kind { return append(keaKinds(l), kind{l, dhcpd, ipv4}) }
