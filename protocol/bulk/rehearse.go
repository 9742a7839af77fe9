package bulk

import (
	"github.com/leasehold/leasehold/protocol/internal/leasequery4"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Rehearse returns the judge of a query of DHCPv6 or DHCPv4, or else the text with which a server refuses it.
func Rehearse(r leasequery.Rehearsal, ipv4 bool) (_ leasequery.Judge, refusal string) {
	if ipv4 {
		return leasequery4.Rehearse(r)
	}
	return leasequery.Rehearse(r)
}
