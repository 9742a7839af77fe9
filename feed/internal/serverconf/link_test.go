package serverconf

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

func TestFitKeepsALinkPastItsLimit(t *testing.T) {
	for relays, want := range map[int]string{binding.MaxLinkRelays: "<nil>", binding.MaxLinkRelays + 1: "access has 1025 relay addresses, and the limit is 1024"} {
		l := binding.Link{Label: "access", Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8::/64")}, Complete: true}
		for a := netip.MustParseAddr("2001:db8:1::1"); len(l.Relays) < relays; a = a.Next() {
			l.Relays = append(l.Relays, a)
		}
		skipped, ok := Fit(&l)
		if !ok || len(l.Relays) != binding.MaxLinkRelays || l.Complete != (skipped == nil) || !strings.HasPrefix(fmt.Sprint(Summarize(skipped)), want) {
			t.Errorf("%d relays: %d kept, complete %v, skipped %v", relays, len(l.Relays), l.Complete, skipped)
		}
	}
}
