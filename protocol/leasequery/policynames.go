package leasequery

import (
	"fmt"

	"github.com/leasehold/leasehold/internal/certificate"
)

// named holds the policy entry that a certificate name belongs to. place is the index of that entry in the policy.
type named struct {
	requestor *Requestor
	place     int
}

// addNames adds the certificate names of the policy entry r to p.names. place is the index of r in the policy. If a name is empty or already in use,
// the error wraps ErrPolicy.
func (p *Policy) addNames(place int, r *Requestor) error {
	for _, name := range r.Names {
		folded := certificate.Fold(name)
		if folded == "" {
			return fmt.Errorf("%w: requestor %d (%q): empty name", ErrPolicy, place, r.Name)
		}
		if other, dup := p.names[folded]; dup {
			return fmt.Errorf("%w: requestor %d (%q): %q already belongs to requestor %q", ErrPolicy, place, r.Name, name, other.requestor.Name)
		}
		if p.names == nil {
			p.names = make(map[string]named)
		}
		p.names[folded] = named{r, place}
	}
	return nil
}

// LookupNames returns the policy entry for the names in a verified certificate (RFC 7653 9.1). If several entries match, it returns the one
// that comes first in the policy; the order of the names in the certificate does not matter. DNS names are compared case-insensitively. IP
// addresses are compared by value. URIs and mail addresses must match exactly. ok is false if no entry has any of the names.
func (p *Policy) LookupNames(names []string) (r *Requestor, ok bool) {
	if p == nil {
		return nil, false
	}
	best := named{}
	for _, name := range names {
		if n, found := p.names[certificate.Fold(name)]; found && (best.requestor == nil || n.place < best.place) {
			best = n
		}
	}
	return best.requestor, best.requestor != nil
}
