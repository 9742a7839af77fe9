package proof

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestASummaryCoversEveryPrefix(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		prefix := rapid.Custom(func(t *rapid.T) netip.Prefix {
			return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, rapid.Byte().Draw(t, "third"), rapid.Byte().Draw(t, "fourth")}), rapid.IntRange(28, 32).Draw(t, "bits"))
		})
		n := rapid.SampledFrom([]int{0, 3, MaxLeftOut, 4 * MaxLeftOut}).Draw(t, "n")
		all, other := rapid.SliceOfN(prefix, n, n).Draw(t, "all"), prefix.Draw(t, "other")
		got := Summarize(slices.Clone(all), true)
		if len(got) > MaxLeftOut || slices.ContainsFunc(all, func(p netip.Prefix) bool { return !Overlaps(got, p) }) {
			t.Fatalf("%d prefixes that do not cover all, or are too many: %v", len(got), got)
		}
		if n <= MaxLeftOut && Overlaps(got, other) != slices.ContainsFunc(all, other.Overlaps) {
			t.Fatalf("the summary %v of few prefixes is not exact for %v", got, other)
		}
	})
	if got := Summarize([]netip.Prefix{{}}, false); len(got) != 1 || got[0].String() != "::/0" {
		t.Errorf("a lease without an address is %v, want all addresses", got)
	}
}
