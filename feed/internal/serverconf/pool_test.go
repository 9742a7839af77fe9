package serverconf

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestPools(t *testing.T) {
	var ranges []Range
	for _, text := range []string{"192.0.2.24 - 192.0.2.31", "192.0.2.16/29", "192.0.2.18-192.0.2.19", "192.0.2.99", "192.0.2.254-192.0.3.9", "192.0.1.0/24"} {
		r, err := ParseRange(text)
		errtest.Must(t, err)
		ranges = append(ranges, r)
	}
	if got, leftOut := Pools(netip.MustParsePrefix("192.0.2.0/24"), ranges); fmt.Sprint(got) != "[192.0.2.16/28 192.0.2.99/32 192.0.2.254/31]" || leftOut != 0 {
		t.Errorf("%v, %d left out", got, leftOut)
	}
	for _, text := range []string{"", "192.0.2.9-192.0.2.1", "2001:db8::/64", "192.0.2.1-", "::ffff:192.0.2.1"} {
		if r, err := ParseRange(text); err == nil {
			t.Errorf("%q is read as %v", text, r)
		}
	}
}

func TestTooManyPoolsCostTheSmallest(t *testing.T) {
	large := netip.MustParsePrefix("10.0.200.0/24")
	ranges := []Range{binding.RangeOf(large)}
	for a := netip.MustParseAddr("10.0.0.1"); len(ranges) < 2000; a = a.Next().Next() {
		ranges = append(ranges, Range{First: a, Last: a})
	}
	got, leftOut := Pools(netip.MustParsePrefix("10.0.0.0/16"), ranges)
	if len(got) != binding.MaxLinkPools || leftOut != 2000-len(got) || !slices.Contains(got, large) {
		t.Errorf("%d pools, %d left out", len(got), leftOut)
	}
}
