package keaconfig

import (
	"cmp"
	"regexp"
	"strconv"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// readMembers works like r.Members, but skips a value that is not an object. The parameters of a hook may have any type.
func readMembers(r *scan.Reader, m scan.Members) error {
	if r.Next() != '{' {
		return r.Skip()
	}
	return r.Members(m)
}

// into returns a function that stores the result of read.
func into[T any](to *T, read func() (T, error)) func() error {
	return func() (err error) {
		*to, err = read()
		return err
	}
}

// textInto returns a function that reads a string.
func textInto(r *scan.Reader, to *string) func() error {
	return func() error {
		value, err := r.String()
		*to = string(value)
		return err
	}
}

// ReadServerName returns Kea's "this-server-name", if Kea serves clients with a partner. A hub has a name in each of its pairs. The first
// counts, so that the hub keeps its name when a branch is added.
func ReadServerName(text *FlatConfig) (n feed.ServerName) {
	r := &scan.Reader{Src: text.Text, Trailing: true, Octets: true}
	pair := func() error {
		name, err := readPair(r)
		if name != "" {
			n = feed.ServerName{Name: cmp.Or(n.Name, name), Servers: max(n.Servers, 1) + 1}
		}
		return err
	}
	parameters := func() error {
		return readMembers(r, scan.Members{"high-availability": func() error { return r.Array(pair) }})
	}
	hook := func() error { return readMembers(r, scan.Members{"parameters": parameters}) }
	server := func() error {
		return readMembers(r, scan.Members{"hooks-libraries": func() error { return r.Array(hook) }})
	}
	_ = readMembers(r, scan.Members{text.Server().Spell("Dhcp6"): server}) // Kea does not start with such an error
	return n
}

// readPair reads one relationship of the HA hook, and returns Kea's own name in it. The name is empty if Kea has no partner there, or is only a backup.
func readPair(r *scan.Reader) (own string, err error) {
	mode, roles := "", map[string]string{}
	peer := func() error {
		var name, role string
		err := readMembers(r, scan.Members{"name": textInto(r, &name), "role": textInto(r, &role)})
		roles[name] = role
		return err
	}
	err = readMembers(r, scan.Members{"this-server-name": textInto(r, &own), "mode": textInto(r, &mode), "peers": func() error { return r.Array(peer) }})
	if mode == "passive-backup" || roles[own] == "backup" {
		return "", err
	}
	return own, err
}

// defaultLifetime is Kea's default valid-lifetime for DHCPv4 and DHCPv6, in seconds.
const defaultLifetime = 7200

// lifetimes matches valid-lifetime and max-valid-lifetime at every level: server, shared network, subnet and client class.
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
