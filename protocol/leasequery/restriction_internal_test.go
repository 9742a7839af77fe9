package leasequery

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

// oneLink is a view in which every link has the same prefix.
type oneLink struct {
	binding.View
	prefix string
}

func (v oneLink) LinkPrefixes(binding.LinkID) []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix(v.prefix)}
}

// A link's number may be another link's in the next view: a subscriber that may see one of them must neither hear of the other nor miss its own.
func TestRestrictorLooksAtTheLinksOfEachView(t *testing.T) {
	r := &Requestor{Restricted: &Restriction{Links: []netip.Prefix{netip.MustParsePrefix("2001:db8:7::/48")}}}
	var x restrictor
	x.begin(r, netip.Addr{})
	for _, tc := range []struct {
		prefix string
		want   bool
	}{{"2001:db8:7::/64", true}, {"2001:db8:8::/64", false}, {"2001:db8:7:1::/64", true}} {
		x.forgetLink()
		for range 2 {
			if got := x.permits(oneLink{prefix: tc.prefix}, 3, &binding.Entry{}); got != tc.want {
				t.Errorf("link %s: permitted %v, want %v", tc.prefix, got, tc.want)
			}
		}
	}
}
