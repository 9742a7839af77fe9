package requestor

import (
	"encoding/hex"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// OPTION_LQ_BASE_TIME is asked for by an OPTION_ORO of the message, which has it alone; what is about each client stays inside OPTION_LQ_QUERY
// (RFC 5007 4.1.2.1, RFC 7653 9.3).
func TestBaseTimeIsAskedForByTheMessage(t *testing.T) {
	q := ActiveQuery{Type: dhcpv6.QueryByLinkAddress, LinkAddress: netip.MustParseAddr("2001:db8:13::1"), RelayData: true}
	active, err := q.message(dhcpv6.TransactionID{1, 2, 3}, []byte{0, 3, 9}, nil)
	errtest.Must(t, err)
	bulk, err := q.recovery()[0].message(dhcpv6.TransactionID{1, 2, 3}, []byte{0, 3, 9})
	errtest.Must(t, err)
	const options = "010203" + "00010003000309" + // OPTION_CLIENTID
		"002c0019" + "0420010db8001300000000000000000001" + "00060004002f0064" + // OPTION_LQ_QUERY: by link-address, with OPTION_ORO 47, 100
		"000600020064" // OPTION_ORO: 100
	for want, m := range map[string]dhcpv6.Message{"16" + options: active, "0e" + options: bulk} {
		b, err := m.AppendBinary(nil)
		if got := hex.EncodeToString(b); err != nil || got != want {
			t.Errorf("%v: error %v\n got %s\nwant %s", m.Type, err, got, want)
		}
	}
}
