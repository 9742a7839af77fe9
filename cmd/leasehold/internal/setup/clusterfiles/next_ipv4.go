package clusterfiles

import (
	"net/netip"
	"slices"
	"strings"
)

// printIPv4 prints the remaining steps to enable DHCPv4 leasequery. Users must edit the configuration of installed machines by hand, because it is
// never copied again.
func (w *Written) printIPv4(say printer) {
	if !w.All.IPv4 {
		return
	}
	added := w.New.names()
	var running []string
	for _, n := range w.All.Nodes {
		switch server := w.All.serverOnMachine(n); {
		case added[n.Name] == "" && !w.GotIPv4:
		case server != "":
			say("%s does not answer over IPv4, because %s has port 67 of that machine (docs/ipv4.md).", n.Name, server)
		case added[n.Name] == "":
			running = append(running, n.Name)
		}
	}
	if len(running) > 0 {
		say("On %s, /%s needs the line `leasequery: {listen_ipv4: \"0.0.0.0:67\"}`. Restart one node after the other, and open TCP and UDP port 67.",
			strings.Join(running, ", "), nodeFile)
	}
	for _, s := range w.All.Servers {
		if w.GotIPv4 && added[s.Name] == "" {
			lines, _ := executeTemplate(source4Template, s) // the embedded template is valid
			say("On %s, add this to the sources in /%s, and restart leasehold-feed:\n%s", s.Name, agentFile, strings.TrimRight(string(lines), "\n"))
		}
	}
	if (!w.Begun || w.GotIPv4) && !slices.ContainsFunc(w.All.Relays, func(p netip.Prefix) bool { return p.Addr().Is4() }) {
		say("No relay with an IPv4 address may ask yet. When the cluster runs: leasehold relays add NAME ADDRESS")
	}
}
