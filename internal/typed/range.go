package typed

import (
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Range6 reads a pool of IPv6 addresses: "2001:db8::10 - 2001:db8::ff", with or without the spaces, a prefix, or one address.
func Range6(text string) (r binding.Range, err error) {
	if from, to, two := strings.Cut(text, "-"); two {
		r.First, _ = Address(from) // what is no address is not IPv6
		r.Last, _ = Address(to)
	} else if a, err := Address(text); err == nil {
		r.First, r.Last = a, a
	} else if p, err := Prefix(text); err == nil {
		r = binding.RangeOf(p)
	}
	if !r.Is6() {
		return binding.Range{}, fmt.Errorf("%.90q is neither an IPv6 prefix nor a range such as 2001:db8::10-2001:db8::ff", text)
	}
	return r, nil
}
