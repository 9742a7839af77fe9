package bulk

import (
	"github.com/leasehold/leasehold/protocol/internal/leasequery4"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Rehearse simulates a DHCPv6 or DHCPv4 query. The result is a Judge, which says for each lease whether the answer would include it. If a server would refuse
// the query, Rehearse returns nil and the text of the refusal.
func Rehearse(r leasequery.Rehearsal, ipv4 bool) (_ leasequery.Judge, refusal string) {
	if ipv4 {
		return leasequery4.Rehearse(r)
	}
	return leasequery.Rehearse(r)
}
