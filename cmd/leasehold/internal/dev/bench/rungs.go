package bench

import (
	"fmt"
	"slices"
	"strings"
)

// rung is one part of the benchmark. It brings the measured cluster to the state that it needs by itself.
type rung struct {
	name, what string
	measure    func(*benchRun) error
}

// rungs are the parts of the benchmark in the order in which they are taken. The first needs an empty cluster.
func rungs() []rung {
	return []rung{
		{"ingest", "new bindings into three nodes", (*benchRun).ingest},
		{"restart", "all nodes stop and start again", (*benchRun).restart},
		{"memory", "octets a binding of a whole node", (*benchRun).footprint},
		{"renewals", "all bindings stated again with newer transactions", (*benchRun).renewals},
		{"bulk", "bulk answers on one connection", (*benchRun).stream},
		{"tls", "the same inside TLS", (*benchRun).tlsThroughput},
		{"latency", "bulk answers with one lease", (*benchRun).latency},
		{"udp", "queries by address over UDP", (*benchRun).udp},
		{"find", "searches that read all leases, and queries over UDP meanwhile", (*benchRun).find},
		{"relays", "many relays that restart at once, each on a connection of its own", (*benchRun).relays},
		{"crowd", "the same with 200 clients each in a cluster of their own: how long the last relay waits", (*benchRun).crowded},
		{"subscriptions", "active leasequery: how soon subscribers hear of a change", (*benchRun).active},
		{"together", "renewals, bulk answers, UDP and subscriptions at once, as shares of what each is alone", (*benchRun).everything},
		{"addresses", "changes of a client that has had very many addresses", (*benchRun).addresses},
		{"links", "many subnets change, and one large shared network, while relays ask", (*benchRun).relinks},
		{"policy", "a policy with 20,000 relays: one more is added, and queries are answered", (*benchRun).policy},
		{"ui", "the overview of leasehold ui with 2,000 relays, and what seven open tabs cost a node", (*benchRun).ui},
		{"ipv4", "DHCPv4: memory, UDP beside ISC dhcpd (needs root) and bulk answers beside Kea 3, if these are in PATH", (*benchRun).dhcpv4},
		{"dual-stack", "IPv6 with as many IPv4 leases in the store, beside IPv6 alone", (*benchRun).dualStack},
		{"failover", "the leader is killed or frozen: how long relays wait, and what is lost over UDP", (*benchRun).failover},
		{"rest", "processor time of nodes that have nothing to do", (*benchRun).rest},
	}
}

// Describe lists the parts of the benchmark that Config.Only may name, a line each.
func Describe() string {
	var b strings.Builder
	for _, r := range rungs() {
		fmt.Fprintf(&b, "  %-14s %s\n", r.name, r.what)
	}
	return b.String()
}

// choose gives the parts of the benchmark that are named, or all if none is.
func choose(only []string) ([]rung, error) {
	all := rungs()
	if len(only) == 0 {
		return all, nil
	}
	for _, name := range only {
		if !slices.ContainsFunc(all, func(r rung) bool { return r.name == name }) {
			return nil, fmt.Errorf("the benchmark has no part %q; it has:\n%s", name, Describe())
		}
	}
	return slices.DeleteFunc(all, func(r rung) bool { return !slices.Contains(only, r.name) }), nil
}
