package ui

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/search"
)

func TestADeviceHasOneRow(t *testing.T) {
	client := func(name, mac, address string, ipv4 *search.Client4) search.Client {
		return search.Client{HostName: name, MACs: []search.MAC{{Address: mac}}, Addresses: []search.Lease{{Address: address}}, IPv4: ipv4}
	}
	got := ""
	for _, c := range customers([]search.Client{
		client("cpe-10", "a", "192.0.2.1", &search.Client4{}), client("", "a", "::1", nil), client("cpe-3", "b", "::3", nil), client("cpe-2", "b", "::2", nil),
	}) {
		got += fmt.Sprint(c.HostName, c.leases)
	}
	if want := "cpe-2[::2]cpe-3[::3]cpe-10[::1 192.0.2.1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
