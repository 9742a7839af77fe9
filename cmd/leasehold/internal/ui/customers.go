package ui

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
)

// customer is a client together with all IPv4 and IPv6 leases of the same device.
type customer struct {
	clientinfo.Client
	leases []string
}

// groupCustomers joins a DHCPv6 and a DHCPv4 client if they are the only two with the same MAC address. It sorts the result by name.
func groupCustomers(clients []clientinfo.Client) (out []customer) {
	byMAC := map[string][]int{}
	for i, c := range clients {
		if len(c.MACs) > 0 {
			byMAC[c.MACs[0].Address] = append(byMAC[c.MACs[0].Address], i)
		}
	}
	partner := map[int]int{}
	for _, two := range byMAC {
		if len(two) == 2 && (clients[two[0]].IPv4 == nil) != (clients[two[1]].IPv4 == nil) {
			partner[two[0]], partner[two[1]] = two[1], two[0]
		}
	}
	for i, c := range clients {
		if j, paired := partner[i]; !paired {
			out = append(out, customer{c, c.Leases()})
		} else if c.IPv4 == nil {
			c.HostName = cmp.Or(c.HostName, clients[j].HostName)
			out = append(out, customer{c, append(c.Leases(), clients[j].Leases()...)})
		}
	}
	slices.SortStableFunc(out, func(a, b customer) int { return compareNames(nameOf(a.Client), nameOf(b.Client)) })
	return out
}

// compareNames compares host names in natural order, so that cpe-2.example comes before cpe-10.example.
func compareNames(a, b string) int {
	x, _, _ := strings.Cut(strings.ToLower(a), ".")
	y, _, _ := strings.Cut(strings.ToLower(b), ".")
	const digits = "0123456789"
	return cmp.Or(strings.Compare(strings.TrimRight(x, digits), strings.TrimRight(y, digits)), len(x)-len(y), strings.Compare(a, b))
}

func clientsTable(clients []clientinfo.Client) *table {
	t := &table{Title: "Clients", Remark: dim("by name"), Head: []string{"Client", "Leases", "Relay", "Port", "Remote-id", "Matched by"}}
	for _, c := range groupCustomers(clients) {
		leases := c.leases
		held := ident(strings.Join(leases[:min(len(leases), 3)], " "))
		if len(leases) == 0 {
			held = dim("none in force")
		} else if len(leases) > 3 {
			held.Text += fmt.Sprintf(" +%d", len(leases)-3)
		}
		port, remoteID := c.Path.Line()
		t.add(clientLink(nameOf(c.Client), c.ID(), c.Link), held, relayCell(c.Path), ident(port), ident(remoteID), dim(c.Matched))
	}
	return t
}
