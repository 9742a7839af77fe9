package problem

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Unsent returns an error that describes the leases of feed.Proof.LeftOut to the operator, or nil if there are no such leases. why is the reason why one
// of the leases was left out.
func Unsent(leases []netip.Prefix, why error) error {
	switch {
	case len(leases) == 0:
		return nil
	case slices.Contains(leases, netip.Prefix{}):
		return fmt.Errorf("at least %s left out, and not every address can be read, so no address counts as free: %w",
			binding.FormatCount(len(leases), "lease is", "leases are"), why)
	}
	return fmt.Errorf("%s left out, and such an address does not count as free: %w", binding.FormatCount(len(leases), "lease is", "leases are"), why)
}
