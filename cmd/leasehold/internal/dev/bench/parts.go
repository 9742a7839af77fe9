package bench

import (
	"fmt"
	"slices"
	"strings"
)

// benchPart is one part of the benchmark. Each part brings the cluster to the state that it needs.
type benchPart struct {
	name, what string
	measure    func(*benchRun) error
}

// benchParts returns the parts of the benchmark in the order in which they run. The first needs an empty cluster. The last two
// kill that cluster, because their own must be alone on the machine.
func benchParts() []benchPart {
	return []benchPart{
		{"ingest", "new bindings into three nodes", (*benchRun).measureIngest},
		{"restart", "all nodes stop and start again", (*benchRun).measureRestart},
		{"memory", "octets a binding of a whole node", (*benchRun).measureMemory},
		{"renewals", "all bindings stated again with newer transactions", (*benchRun).measureRenewals},
		{"bulk", "bulk answers on one connection", (*benchRun).measureBulk},
		{"tls", "the same inside TLS", (*benchRun).measureTLS},
		{"latency", "bulk answers with one lease", (*benchRun).measureLatency},
		{"udp", "queries by address over UDP", (*benchRun).measureUDP},
		{"find", "searches that read all leases, and queries over UDP meanwhile", (*benchRun).measureFind},
		{"relays", "many relays that restart at once, each on a connection of its own", (*benchRun).measureRelays},
		{"crowd", "the same with 200 clients each in a cluster of their own: how long the last relay waits", (*benchRun).measureCrowd},
		{"subscriptions", "active leasequery: how soon subscribers hear of a change", (*benchRun).measureSubscriptions},
		{"together", "renewals, bulk answers, UDP and subscriptions at once, as shares of what each is alone", (*benchRun).measureTogether},
		{"addresses", "changes of a client that has had very many addresses", (*benchRun).measureAddresses},
		{"links", "many subnets change, and one large shared network, while relays ask", (*benchRun).measureLinks},
		{"policy", "a policy with 20,000 relays: one more is added, and queries are answered", (*benchRun).measurePolicy},
		{"ui", "the overview of leasehold ui with 2,000 relays, and what seven open tabs cost a node", (*benchRun).measureUI},
		{"ipv4", "DHCPv4: memory, UDP beside ISC dhcpd (needs root) and bulk answers beside Kea 3, if these are in PATH", (*benchRun).measureDHCPv4},
		{"dual-stack", "IPv6 with as many IPv4 leases in the store, beside IPv6 alone", (*benchRun).measureDualStack},
		{"failover", "the leader is killed or frozen: how long relays wait, and what is lost over UDP", (*benchRun).measureFailover},
		{"alone", "a node starts without the others: how soon it answers, and its memory; also ordinary starts", (*benchRun).measureAlone},
		{"kea-file", "Kea's lease file into three nodes", (*benchRun).measureKeaFile},
		{"rest", "processor time of nodes that have nothing to do", (*benchRun).measureIdle},
		{"count", "queries over UDP while the node counts its leases", (*benchRun).measureCount},
		{"day", "an ordinary day with Kea pairs and their agents: writes of the disk, processor time, memory and delays", (*benchRun).measureDay},
	}
}

// Describe lists the parts of the benchmark that Config.Only may name, a line each.
func Describe() string {
	var b strings.Builder
	for _, r := range benchParts() {
		fmt.Fprintf(&b, "  %-14s %s\n", r.name, r.what)
	}
	return b.String()
}

// chooseParts returns the named parts of the benchmark, or all parts if only is empty.
func chooseParts(only []string) ([]benchPart, error) {
	all := benchParts()
	if len(only) == 0 {
		return all, nil
	}
	for _, name := range only {
		if !slices.ContainsFunc(all, func(r benchPart) bool { return r.name == name }) {
			return nil, fmt.Errorf("the benchmark has no part %q; it has:\n%s", name, Describe())
		}
	}
	return slices.DeleteFunc(all, func(r benchPart) bool { return !slices.Contains(only, r.name) }), nil
}
