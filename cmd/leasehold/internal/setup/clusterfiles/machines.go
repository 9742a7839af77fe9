package clusterfiles

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"unicode"

	"github.com/leasehold/leasehold/internal/typed"
)

// Node is a machine with a node of the cluster.
type Node struct {
	Name    string `yaml:"name"`    // name of the node, and of its folder
	Address string `yaml:"address"` // IP address or DNS name, by which other machines reach it

	NonVoter bool `yaml:"non_voter,omitempty"` // it answers relays, but has no vote
}

// Server is a DHCP server. An agent on its machine feeds the cluster.
type Server struct {
	Name    string `yaml:"name"` // name of the agent, and of its folder
	Address string `yaml:"address"`
	Source  string `yaml:"source"` // the source of its leases; a pair that shares leases has one source
	Kind    Kind   `yaml:"kind"`

	Database string `yaml:"database,omitempty"` // the URL of Kea's SQL database, without the password; empty: it has a lease file
}

// Source4 is the source of the server's IPv4 leases: a source has one family.
func (s Server) Source4() string { return s.Source + "-ipv4" }

// Kind is the software of a DHCP server.
type Kind string

// The kinds of DHCP servers.
const (
	Kea     Kind = "kea"
	ISCDHCP Kind = "isc-dhcp"
)

// String is the node as a command line names it.
func (n Node) String() string {
	if n.NonVoter {
		return "--non-voter " + n.Name + "=" + n.Address
	}
	return "node " + n.Name + "=" + n.Address
}

// String is the DHCP server as a command line names it.
func (s Server) String() string {
	text := fmt.Sprintf("--%s %s/%s=%s", s.Kind, s.Source, s.Name, s.Address)
	if s.Database != "" {
		text += " --kea-database " + s.Database
	}
	return text
}

var (
	nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	hostForm = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)
)

// ParseNode reads a node from the command line: NAME=ADDRESS, or NAME alone where that is its DNS name.
func ParseNode(s string) (Node, error) {
	name, address, err := parseMachine(s)
	if err != nil {
		return Node{}, fmt.Errorf("node %q: %w", s, err)
	}
	return Node{Name: name, Address: address}, nil
}

// ParseServer reads a DHCP server from the command line: [SOURCE/]NAME[=ADDRESS].
func ParseServer(kind Kind, s string) (Server, error) {
	source, rest, paired := strings.Cut(s, "/")
	if !paired {
		rest = s
	}
	name, address, err := parseMachine(rest)
	if err == nil && paired {
		err = checkName(source)
	}
	if err != nil {
		return Server{}, fmt.Errorf("--%s %q: %w", kind, s, err)
	}
	if !paired {
		source = name
	}
	return Server{Name: name, Address: address, Source: source, Kind: kind}, nil
}

func parseMachine(s string) (name, address string, err error) {
	name, address, given := strings.Cut(s, "=")
	if !given {
		address = name
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return "", "", fmt.Errorf("an address needs a name before it, such as node1=%s", name)
	}
	if err := checkName(name); err != nil {
		return "", "", err
	}
	address, err = parseHost(address)
	return name, address, err
}

// checkName returns an error unless name can be used for a folder and for certificate files.
func checkName(name string) error {
	if !nameForm.MatchString(name) {
		return fmt.Errorf("the name %q: want up to 63 letters, digits, dots and dashes", name)
	}
	return nil
}

// parseHost checks an address by which machines reach each other.
func parseHost(s string) (string, error) {
	if a, err := typed.Address(s); err == nil {
		if a.Zone() != "" || a.IsUnspecified() || a.IsMulticast() || a.IsLinkLocalUnicast() {
			return "", fmt.Errorf("other machines cannot reach it at %s", s)
		}
		return a.String(), nil
	}
	last := s[strings.LastIndexByte(s, '.')+1:]
	if !hostForm.MatchString(s) || !strings.ContainsFunc(last, unicode.IsLetter) { // 192.0.2.300 is no name
		return "", fmt.Errorf("%q is neither an IP address nor a DNS name (ports are always the usual ones)", s)
	}
	return s, nil
}

// ParseRelays reads the prefix that relays ask from, or the address of one.
func ParseRelays(s string) (netip.Prefix, error) {
	p, err := typed.AddressOrPrefix(s)
	if err != nil {
		return p, fmt.Errorf("--relays %q: want a prefix, such as 2001:db8:ffff::/48, or an address", s)
	}
	if p.Masked() != p {
		return p, fmt.Errorf("--relays %s has bits set after its length: did you mean %v?", s, p.Masked())
	}
	return p, nil
}
