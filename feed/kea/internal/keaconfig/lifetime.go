package keaconfig

import (
	"regexp"
	"strconv"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// defaultLifetime is Kea's valid-lifetime in both families, in seconds.
const defaultLifetime = 7200

// lifetimes matches at every level: server, shared network, subnet and client class.
var lifetimes = regexp.MustCompile(`"(?:max-)?valid-lifetime"\s*:\s*(\d+)`)

// LongestLease returns the longest finite lease time that Kea's configuration allows, in seconds.
func LongestLease(text *FlatConfig) (longest uint32) {
	unset := uint32(defaultLifetime)
	r := scan.Reader{Src: text.Text, Trailing: true, Octets: true}
	server := func() error {
		from := r.Pos
		err := r.Members(scan.Members{"valid-lifetime": func() error {
			unset = 0
			return r.Skip()
		}})
		for _, m := range lifetimes.FindAllSubmatch(r.Src[from:r.Pos], -1) {
			if n, err := strconv.ParseUint(string(m[1]), 10, 32); err == nil && uint32(n) != binding.Infinity {
				longest = max(longest, uint32(n))
			}
		}
		return err
	}
	_ = r.Members(scan.Members{text.Server().Spell("Dhcp6"): server}) // ReadLinks reports the error
	return max(longest, unset)
}
