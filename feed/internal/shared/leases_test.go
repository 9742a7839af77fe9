package shared

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestOtherLeases meets prefixes of one network in every order, and such as only seem to be.
func TestOtherLeases(t *testing.T) {
	type step struct {
		prefix string
		until  int64 // 0: the lease has ended
		now    int64
		want   string
	}
	const a, b, c, other = "2001:db8:1::/56", "2001:db8:1:10::/56", "2001:db8:1:20::/56", "2001:db8:1:110::/56"
	for name, steps := range map[string][]step{
		"the network itself first": {{a, 9, 1, ""}, {b, 9, 1, a}, {a, 9, 1, ""}, {b, 9, 1, ""}, {c, 9, 1, a}, {a, 9, 1, ""}, {b, 9, 1, ""}, {c, 9, 1, ""}},
		"the network itself later": {{b, 9, 1, ""}, {a, 9, 1, b}, {b, 9, 1, ""}},
		"two with such bits":       {{b, 9, 1, ""}, {c, Forever, 1, b}, {b, 9, 1, ""}},
		"renewed":                  {{b, 9, 1, ""}, {b, 20, 5, ""}, {c, 20, 15, b}},
		"one has run out":          {{b, 9, 1, ""}, {c, 20, 9, ""}},
		"one has ended":            {{b, 9, 1, ""}, {b, 0, 0, ""}, {c, 9, 1, ""}, {a, 9, 1, c}, {a, 0, 0, ""}, {a, 9, 1, ""}, {a, 0, 0, ""}, {b, 9, 1, c}},
		"it had run out already":   {{b, 9, 1, ""}, {c, 1, 1, ""}},
		"other networks":           {{a, 9, 1, ""}, {other, 9, 1, ""}, {b, 9, 1, a}, {"2001:db8:1::/60", 9, 1, ""}},
	} {
		var n Leases[struct{}]
		for i, s := range steps {
			p := netip.MustParsePrefix(s.prefix)
			if s.until == 0 {
				n.Leave(p, 0, s.now)
				continue
			}
			got := ""
			if s.until > s.now {
				n.Meet(Lease[struct{}]{Prefix: p, Until: s.until}, s.now)
			}
			if found, ok := n.Other(p); ok {
				got = found.String()
			}
			if got != s.want {
				t.Errorf("%s, step %d: %s is in one network with %q, want %q", name, i, s.prefix, got, s.want)
			}
		}
	}
	var endless Leases[struct{}]
	for _, p := range []string{a, b} {
		endless.Meet(Lease[struct{}]{Prefix: netip.MustParsePrefix(p), Until: Forever}, 1)
	}
	if due := endless.Due(); due != 0 {
		t.Errorf("leases that never run out are due at %d", due)
	}
	var full Leases[struct{}]
	for i := range maxNetworks + 5 {
		full.Meet(Lease[struct{}]{Prefix: netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 2: byte(i >> 16), 3: byte(i >> 8), 4: byte(i), 15: 1}), 48), Until: 9}, 1)
	}
	if len(full.networks) != maxNetworks {
		t.Errorf("%d networks are kept, want %d", len(full.networks), maxNetworks)
	}
}

// TestLeaseThatTheClusterHas compares with the plainest way to say it: of the leases in force, the one that was renewed last. At the same
// second it is any of these, but always the same.
func TestLeaseThatTheClusterHas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var leases Leases[int]
		model, has, now := map[int]Lease[int]{}, -1, int64(1)
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			now += rapid.Int64Range(0, 3).Draw(t, "pass")
			for _, left := range leases.Overdue(0, now) {
				has = *left
			}
			i := rapid.IntRange(0, 3).Draw(t, "lease")
			p := netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 7: byte(i + 1)}), 48)
			if rapid.Bool().Draw(t, "ends") {
				ended, left := leases.Leave(p, 0, now)
				if delete(model, i); ended && has == i {
					has = -1
				}
				if left != nil {
					has = *left
				}
			} else { // the server may tell of it late
				l := Lease[int]{Prefix: p, Renewed: max(model[i].Renewed, now-rapid.Int64Range(0, 5).Draw(t, "age")), Until: now + rapid.Int64Range(1, 9).Draw(t, "rest"), Report: i}
				if model[i] = l; leases.Meet(l, now) {
					has = i
				}
			}
			var newest []int
			for i, l := range model {
				if l.Until <= now {
					delete(model, i)
				} else if len(newest) == 0 || l.Renewed > model[newest[0]].Renewed {
					newest = []int{i}
				} else if l.Renewed == model[newest[0]].Renewed {
					newest = append(newest, i)
				}
			}
			if len(newest) > 0 && has != slices.Min(newest) {
				t.Fatalf("the cluster has the lease %d, want the first of %v", has, newest)
			}
		}
	})
}
