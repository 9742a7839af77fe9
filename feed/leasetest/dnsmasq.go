package leasetest

import "strings"

// ReadDnsmasq parses the IPv6 leases in a lease file of dnsmasq. It returns a map from "ADDRESS/128" to the five fields of that address's line.
// The function is a simple reference against which tests compare feed/dnsmasq.
func ReadDnsmasq(text string) map[string][]string {
	out := map[string][]string{}
	_, v6, _ := strings.Cut("\n"+text, "\nduid ")
	for _, line := range strings.Split(v6, "\n")[1:] {
		if f := strings.Split(line, " "); len(f) == 5 {
			out[f[2]+"/128"] = f
		}
	}
	return out
}
