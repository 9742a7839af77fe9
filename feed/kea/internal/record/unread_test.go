package record_test

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

func TestUnreadJSON(t *testing.T) {
	var u record.Unread
	u.AddJSON(scan.IPv6, []byte(`{"ip-address": "2001:db8:1::", "prefix-len": 56, "cltt": 1000, "valid-lft": 60, "duid": 5}`))
	u.AddJSON(scan.IPv6, []byte(`{"ip-address": 7}`))
	if end, has := u[netip.Prefix{}]; !has || !end.IsZero() || u[netip.MustParsePrefix("2001:db8:1::/56")].Unix() != 1060 {
		t.Error(u)
	}
}
