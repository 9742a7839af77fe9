package clientinfo

import (
	"cmp"
	"slices"
	"strings"
)

// Customer is a group of clients that seem to belong to the same customer, according to a node. The client that best matches the search is first.
type Customer []Client

// Customers groups the clients that Present has returned into customers. The customers keep the order of their first clients.
func Customers(clients []Client) (out []Customer) {
	grouped := make([]bool, len(clients))
	for first := range clients {
		var c Customer
		for queue := []int{first}; len(queue) > 0; queue = queue[1:] {
			if i := queue[0]; !grouped[i] {
				grouped[i], c = true, append(c, clients[i])
				for _, r := range clients[i].Related {
					queue = append(queue, r.index)
				}
			}
		}
		if c != nil {
			out = append(out, c)
		}
	}
	return out
}

// Name returns the first host name of the customer, or else a MAC address, or else an id.
func (c Customer) Name() string {
	var host, mac string
	for _, client := range c {
		if host = cmp.Or(host, client.HostName); len(client.MACs) > 0 {
			mac = cmp.Or(mac, client.MACs[0].Address)
		}
	}
	return cmp.Or(host, mac, c[0].ID())
}

// Leases lists the customer's prefixes and addresses in force.
func (c Customer) Leases() (list []string) {
	for _, client := range c {
		list = append(list, client.Leases()...)
	}
	return list
}

// Where returns the distinct values of one field of the relay path, such as the port, in the customer's leases in force. The function "part" selects the
// field. If there are several values, each is followed by the address or prefix of the first lease with that value. Ended leases are used only if the
// customer has no lease in force.
func (c Customer) Where(part func(Path) string) (values []string) {
	var labelled []string
	add := func(p Path, label string) {
		if v := part(p); v != "" && !slices.Contains(values, v) {
			values, labelled = append(values, v), append(labelled, v+" ("+label+")")
		}
	}
	offline := len(c.Leases()) == 0
	for _, client := range c {
		for _, l := range client.InForce() {
			add(l.Through, l.Address+l.Prefix)
		}
		if offline && len(client.Ended) > 0 {
			add(client.Path, client.Ended[0].Address+client.Ended[0].Prefix)
		}
	}
	if len(values) > 1 {
		return labelled
	}
	return values
}

// String formats all clients of the customer as lines of text, for a terminal or a ticket.
func (c Customer) String() string {
	var blocks []string
	for _, client := range c {
		blocks = append(blocks, client.String())
	}
	return strings.Join(blocks, "\n")
}
