package ui

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
)

func TestADeviceHasOneRow(t *testing.T) {
	client := func(name, mac, address string, ipv4 *clientinfo.Client4) clientinfo.Client {
		return clientinfo.Client{HostName: name, MACs: []clientinfo.MAC{{Address: mac}}, Addresses: []clientinfo.Lease{{Address: address}}, IPv4: ipv4}
	}
	got := ""
	for _, c := range groupCustomers([]clientinfo.Client{
		client("cpe-10", "a", "192.0.2.1", &clientinfo.Client4{}), client("", "a", "::1", nil), client("cpe-3", "b", "::3", nil), client("cpe-2", "b", "::2", nil),
	}) {
		got += fmt.Sprint(c.HostName, c.leases)
	}
	if want := "cpe-2[::2]cpe-3[::3]cpe-10[::1 192.0.2.1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
