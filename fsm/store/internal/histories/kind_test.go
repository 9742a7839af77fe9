package histories

import "fmt"

// software is a DHCP server program. The programs differ in what they store for a release, and in what they send to a partner.
type software string

const (
	kea2  software = "kea2" // Kea 2 deletes a released lease
	kea3  software = "kea3" // Kea 3 keeps a released lease, with the state "released"
	dhcpd software = "dhcpd"
)

// layout says how many servers there are, and how they reach the cluster.
type layout string

const (
	single     layout = "single"
	pair       layout = "pair"     // each server has its own data, and updates its partner
	database   layout = "database" // two servers share one database, and the agents of both servers read it
	twoSources layout = "sources"  // like pair, but the two agents use different source names
)

type family int

const (
	ipv4 family = 4
	ipv6 family = 6
)

// kind is the setup of a history, which no step changes.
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

// sourceOf returns the name and the number of a server's source. The number is predictable, because the store numbers sources as they appear, and the
// agents start in the order of their servers.
func (k kind) sourceOf(server int) (string, uint16) {
	if k.layout == twoSources {
		return "dhcp-" + agentName(server), uint16(1 + server)
	}
	return "dhcp", 1
}

func agentName(server int) string { return string(rune('a' + server)) }

// keaKinds returns the four kinds with the layout l and Kea: both versions of Kea, each with IPv4 and IPv6.
func keaKinds(l layout) []kind {
	return []kind{{l, kea2, ipv6}, {l, kea3, ipv6}, {l, kea2, ipv4}, {l, kea3, ipv4}}
}

// pairKinds returns a kind with the layout l for each program and family that supports a partner. The failover of dhcpd is only for DHCPv4.
func pairKinds(l layout) []kind { return append(keaKinds(l), kind{l, dhcpd, ipv4}) }
