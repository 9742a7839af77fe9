package keaconfig

import (
	"strconv"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// setting is the value of a key in one scope: unset, off (false or zero) or on.
type setting uint8

const (
	unset setting = iota
	off
	on
)

// scope has the settings of the server, of a shared network or of a subnet. An unset setting is inherited from the enclosing scope.
type scope struct {
	name              string // the name of a shared network, or the prefix of a subnet
	subnet            bool
	threshold, maxAge setting // cache-threshold and cache-max-age, the settings of the lease cache
	relayData         setting
	inner             []scope
}

// readScopes returns the server's scope, which contains the scopes of its shared networks and subnets.
func readScopes(text *FlatConfig) (server scope) {
	r, family := &scan.Reader{Src: text.Text, Trailing: true, Octets: true}, text.Server()
	// The error is ignored, because Kea does not start with a configuration that has such an error.
	_ = readMembers(r, scan.Members{family.Spell("Dhcp6"): func() error { return server.read(r, family) }})
	return server
}

func (s *scope) read(r *scan.Reader, family scan.Family) error {
	value := func() (setting, error) {
		from := r.Offset()
		err := r.Skip()
		text := string(r.Src[from:r.Pos])
		switch n, bad := strconv.ParseFloat(text, 64); {
		case text == "true", bad == nil && n > 0:
			return on, err
		case text == "false", bad == nil:
			return off, err
		}
		return unset, err
	}
	scopes := func(subnet bool) func() error {
		return func() error {
			return r.Array(func() error {
				s.inner = append(s.inner, scope{subnet: subnet})
				return s.inner[len(s.inner)-1].read(r, family)
			})
		}
	}
	return readMembers(r, scan.Members{"name": textInto(r, &s.name), "subnet": textInto(r, &s.name),
		"cache-threshold": into(&s.threshold, value), "cache-max-age": into(&s.maxAge, value), "store-extended-info": into(&s.relayData, value),
		family.Spell("subnet6"): scopes(true), "shared-networks": scopes(false)})
}
