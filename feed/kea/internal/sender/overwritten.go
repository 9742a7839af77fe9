package sender

import (
	"slices"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
)

// overwrittenLeases remembers which leases of input.Begin.Overwritten the cluster was told about. Each run finds them in the lease file again. A second
// report would prolong the source's doubt, or bring it back after the operator has ended it.
type overwrittenLeases struct {
	found    []input.LeaseID // by the newest run that has found any
	reported map[input.LeaseID]bool
	receipt  <-chan struct{} // closed when the cluster has the resync with reported
}

// dropReported returns the leases of found for which the cluster has acknowledged no report.
func (o *overwrittenLeases) dropReported(found []input.LeaseID) []input.LeaseID {
	if len(found) > 0 {
		o.found = found
	}
	select {
	case <-o.receipt:
		return slices.DeleteFunc(slices.Clone(found), func(id input.LeaseID) bool { return o.reported[id] })
	default:
		return found
	}
}

// noteSent takes the receipt of a resync that has reported the loss.
func (o *overwrittenLeases) noteSent(receipt <-chan struct{}) {
	o.reported, o.receipt = map[input.LeaseID]bool{}, receipt
	for _, id := range o.found {
		o.reported[id] = true
	}
}
