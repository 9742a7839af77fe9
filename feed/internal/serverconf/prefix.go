package serverconf

import (
	"errors"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

var errPrefix = errors.New("no link can have this prefix")

// CheckPrefix returns an error if the cluster would refuse a link because it has this subnet or pool, such as ::/0. The reader then leaves
// out only that prefix.
func CheckPrefix(p netip.Prefix) error {
	if l := (binding.Link{Label: "any", Prefixes: []netip.Prefix{p}}); l.Validate() != nil {
		return errPrefix
	}
	return nil
}
