package typed

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

func TestRanges(t *testing.T) {
	var all []binding.Range
	for _, text := range []string{"fd00::20/124", "fd00::10 - fd00::1f", "fd00::12", "fd00::ffff:ffff:ffff:ffff-fd00:0:0:1::"} {
		r, err := Range6(text)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, r)
	}
	all = binding.MergeRanges(all)
	if got := strings.Join(binding.FormatRanges(all), " "); got != "fd00::10-fd00::2f fd00::ffff:ffff:ffff:ffff-fd00:0:0:1::" || binding.SizeOfRanges(all) != 34 {
		t.Errorf("merged to %s, of %v addresses", got, binding.SizeOfRanges(all))
	}
	for a, want := range map[string]bool{"fd00::f": false, "fd00::10": true, "fd00::2f": true, "fd00::30": false, "fd01::": false} {
		if binding.InRanges(all, netip.MustParseAddr(a)) != want {
			t.Errorf("contains %s: want %v", a, want)
		}
	}
	for _, text := range []string{"", "fd00::2-fd00::1", "192.0.2.0/24", "fd00::-temporary", "fd00::/64temporary"} {
		if r, err := Range6(text); err == nil {
			t.Errorf("%q is read as %v", text, r)
		}
	}
}
