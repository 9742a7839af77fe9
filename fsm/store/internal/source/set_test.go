package source_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

func TestASourceKeepsItsFamily(t *testing.T) {
	s := storetest.NewDriver()
	lease := storetest.Grant4(binding.Lease4{Address: netip.MustParseAddr("192.0.2.7"), ClientID: []byte("a")}, s.Now)
	six := binding.Change{Event: binding.Upsert, Binding: binding.Binding{Prefix: netip.MustParsePrefix("2001:db8::7/128"), DUID: []byte("a"), Valid: 10, LastTransaction: s.Now}}
	for _, step := range []struct {
		later  binding.Time
		change binding.Change
		want   string
	}{
		{0, six, "1 IPv6"}, {0, lease, "0 IPv6"}, {0, storetest.Subnet4("a", "192.0.2.0/24"), "0 IPv6"},
		{11_000, lease, "1 IPv4"}, // its only IPv6 lease has run out
		{0, six, "0 IPv4"},
	} {
		s.Now += step.later
		s.Settle()
		if got := fmt.Sprint(s.Send("kea", 1, step.change).Changed, s.Family("kea")); got != step.want {
			t.Errorf("a change of %v: changed and family are %s, want %s", step.change.Family(), got, step.want)
		}
	}
}
