package binding

import (
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestARangeBecomesPrefixesAndIsWrittenAsItWas(t *testing.T) {
	address := func(n uint32) netip.Addr { return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, n))) }
	rapid.Check(t, func(t *rapid.T) {
		from := rapid.Uint32().Draw(t, "first")
		first, last := address(from), address(rapid.Uint32Range(from, math.MaxUint32).Draw(t, "last"))
		text := first.String() + "-" + last.String()
		pools, err := AppendPool(nil, text)
		if got := FormatPools(pools); err != nil || !slices.Equal(got, []string{text}) {
			t.Fatalf("%s became %v, written as %q: %v", text, pools, got, err)
		}
		for i, p := range pools {
			if p != p.Masked() || i > 0 && lastAddress(pools[i-1]).Next() != p.Addr() {
				t.Fatalf("%s became %v", text, pools)
			}
		}
	})
	for _, bad := range []string{"192.0.2.9-192.0.2.8", "192.0.2.1-", "2001:db8::1-2001:db8::2", "192.0.2.1"} {
		if pools, err := AppendPool(nil, bad); err == nil {
			t.Errorf("%s became %v", bad, pools)
		}
	}
}
