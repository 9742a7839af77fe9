package keaconfig

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// ErrMeaning is wrapped when a configuration has valid syntax but invalid content.
var ErrMeaning = errors.New("not a usable configuration")

// Warning describes a part of a configuration that is skipped.
type Warning struct {
	Place  Place
	Reason string
	Loss   Loss
}

// Loss says which kind of information is missing in the links, because the part that a Warning names was skipped.
type Loss uint8

// The kinds of Loss.
const (
	NoLoss  Loss = iota // no answer depends on the skipped part
	Part                // a prefix, a pool or a relay address is missing
	Subnets             // subnet ids are missing, so an unknown id in a lease does not prove that its subnet was deleted
)

// String returns "PLACE: REASON". It returns only the reason if the configuration did not come from a file.
func (w Warning) String() string {
	if w.Place.File == Asked {
		return w.Reason
	}
	return fmt.Sprintf("%v: %s", w.Place, w.Reason)
}

// Asked is used in place of a file name if the configuration came from Kea's command API. The value is the name of the command.
const Asked = "config-get"

// ReadConfig reads the links that a Kea configuration file describes. A shared network is one link with the prefixes of all its subnets, labelled
// "shared-network NAME". Any other subnet is a link labelled "subnet ID". The error is a *ConfigError, or the error of opening the file.
//
// A link's names are the ids of its subnets; a lease refers to its link by such an id. The link's relays are the addresses under "relay" in the
// network and in its subnets. The link's pools are the pd-pools of its subnets. The pools are not included in the link's prefixes, because
// delegated prefixes are not on the link. Link.Complete is true unless Kea may identify a relay by an interface-id alone. The rest of the
// configuration is ignored.
//
// A subnet may have no id; Kea before 3.0 then assigns one. ReadConfig returns a Warning for such a subnet, and the link gets no name for it. A
// link that exceeds the cluster's size limits is cut, with a Warning. If an included file cannot be read, ReadConfig returns the other links with the error.
//
// For the DHCPv4 server, each subnet is a link with its pools and without relays, even if the subnet is in a shared network.
func ReadConfig(path string) ([]binding.Link, []Warning, error) {
	text, err := OpenConfig(path)
	if err != nil {
		return text.OtherLinks(), nil, err
	}
	return ReadLinks(text)
}

// OpenConfig reads a configuration file of Kea and what it includes.
func OpenConfig(path string) (*FlatConfig, error) {
	source, err := readConfigFile(path)
	if err != nil {
		return nil, fmt.Errorf("read Kea's configuration: %w", err)
	}
	return Flatten(path, source)
}

// OnlyLinks is a text for the operator. It describes the effect when an included file cannot be read, and only the result of OtherLinks is used.
const OnlyLinks = "a part of Kea's configuration cannot be read, so its links are missing, no link is removed, no IPv4 address is called unassigned, and Kea's settings are not checked"

// OtherLinks returns the links of the readable parts, after Flatten has failed to read an included file. In all other cases it returns nil. After such
// a failure nothing else in f may be used, because the unread file may name Kea's partner or database. f may be nil.
func (f *FlatConfig) OtherLinks() []binding.Link {
	if f == nil || f.unread == nil {
		return nil
	}
	links, _, _ := ReadLinks(f) // errors are ignored here: the operator must fix the include first
	if f.Server() == scan.IPv4 {
		for i := range links {
			// Without pools, the cluster calls no address unassigned. That is needed because the unread file may name a partner, which may have leased
			// any address.
			links[i].Pools = nil
		}
	}
	return links
}

// ReadLinks is ReadConfig for a configuration that was read already.
func ReadLinks(text *FlatConfig) ([]binding.Link, []Warning, error) {
	c, err := readConfig(text)
	if err != nil {
		return nil, nil, err
	}
	return c.links, c.warnings, nil
}

func readConfig(text *FlatConfig) (*configReader, error) {
	c := &configReader{flat: text, family: text.Server(), json: scan.Reader{Src: text.Text, Trailing: true, Octets: true}, ids: map[uint32]int{}, labels: map[string]int{}}
	if err := c.read(); err != nil {
		offset := c.json.Pos
		if syntax, ok := errors.AsType[*scan.SyntaxError](err); ok {
			offset, err = syntax.Offset, syntax.Err
		}
		return nil, &ConfigError{text.place(offset), err}
	}
	return c, nil
}

// configReader reads the links of one configuration.
type configReader struct {
	delegatedLengths bart.Table[int] // the delegated-len of each pool; 0 if the pool has none

	flat     *FlatConfig
	family   scan.Family
	json     scan.Reader
	links    []binding.Link
	subnets  []subnet
	warnings []Warning
	warned   [Subnets + 1]int // the number of warnings for each kind of Loss
	ids      map[uint32]int   // maps each subnet id to the offset of its subnet in the text
	labels   map[string]int   // maps each label to the offset of its link in the text
}

// subnet has what one subnet of the configuration contributes to a link.
type subnet struct {
	prefix        netip.Prefix
	id            uint32 // 0 if the configuration gives no id
	relays        []netip.Addr
	pools         []netip.Prefix
	ranges        []serverconf.Range // the address pools
	title         string
	byInterfaceID bool // Kea selects the subnet by interface-id, so its relays may have any link-address
}

func (c *configReader) failAt(offset int, format string, args ...any) error {
	return &scan.SyntaxError{Offset: offset, Err: fmt.Errorf("%w: "+format, append([]any{ErrMeaning}, args...)...)}
}

// maxWarnings is the maximum number of warnings for each kind of Loss. A configuration with many similar subnets could cause thousands.
const maxWarnings = 100

func (c *configReader) warn(offset int, loss Loss, format string, args ...any) {
	if c.warned[loss]++; c.warned[loss] <= maxWarnings {
		c.warnings = append(c.warnings, Warning{c.flat.place(offset), fmt.Sprintf(format, args...), loss})
	}
}

func (c *configReader) read() error {
	found, other := false, ""
	if c.json.Next() != '{' {
		return c.failAt(c.json.Pos, c.family.Spell("%s; want Kea's kea-dhcp6.conf"), guessFileKind(c.json.Src[c.json.Pos:]))
	}
	err := c.json.Object(func(key []byte) error {
		if string(key) != c.family.Spell("Dhcp6") {
			other = string(key)
			return c.json.Skip()
		}
		found = true
		return c.json.Object(c.server)
	})
	if err != nil {
		return err
	}
	if err := c.json.End(); err != nil {
		return err
	}
	if !found {
		what := c.family.Spell("the file has no Dhcp6")
		if other != "" {
			what = fmt.Sprintf(c.family.Spell("the file is for %.40s, and has no Dhcp6"), other)
		}
		return c.failAt(0, c.family.Spell("%s; want Kea's kea-dhcp6.conf"), what)
	}
	return nil
}

func (c *configReader) server(key []byte) error {
	switch string(key) {
	case c.family.Spell("subnet6"):
		return c.json.Array(c.subnetLink)
	case "shared-networks":
		return c.json.Array(c.sharedNetwork)
	}
	return c.json.Skip()
}

// subnetLink reads one subnet, and adds a link that has only this subnet.
func (c *configReader) subnetLink() error {
	at := c.json.Offset()
	s, err := c.subnet()
	if err != nil {
		return err
	}
	label := "subnet " + s.prefix.String()
	if s.id != 0 {
		label = "subnet " + strconv.FormatUint(uint64(s.id), 10)
	}
	if _, used := c.labels[label]; used && s.id == 0 { // Kea distinguishes such subnets by their host bits
		label = fmt.Sprintf("%s (%d)", label, len(c.labels)+1)
	}
	if c.family == scan.IPv4 {
		c.finish4(at, &s)
	}
	return c.addLink(at, label, s.title, s.relays, []subnet{s})
}

func (c *configReader) sharedNetwork() error {
	if c.family == scan.IPv4 {
		return c.sharedNetwork4()
	}
	at := c.json.Offset()
	var name string
	var relays []netip.Addr
	var subnets []subnet
	byInterfaceID := false
	addSubnet := func() error {
		s, err := c.subnet()
		subnets = append(subnets, s)
		return err
	}
	err := c.json.Members(scan.Members{"name": textInto(&c.json, &name), "relay": into(&relays, c.relay), "interface-id": into(&byInterfaceID, c.hasText),
		"subnet6": func() error { return c.json.Array(addSubnet) }})
	name = decodeName([]byte(name))
	switch {
	case err != nil:
		return err
	case name == "":
		return c.failAt(at, "a shared network without name")
	case len(subnets) == 0:
		c.warn(at, NoLoss, "shared network %q has no subnet", name)
		return nil
	}
	// Give the network's relay addresses to its first subnet. If a lease's subnet is found only by its relay, any subnet of the network is right.
	subnets[0].relays = append(subnets[0].relays, relays...)
	for i := range subnets {
		relays = append(relays, subnets[i].relays...)
		subnets[i].byInterfaceID = subnets[i].byInterfaceID || byInterfaceID
	}
	return c.addLink(at, "shared-network "+name, "", relays, subnets)
}

func (c *configReader) subnet() (subnet, error) {
	at := c.json.Offset()
	var s subnet
	err := c.json.Members(scan.Members{"id": into(&s.id, c.id), "subnet": into(&s.prefix, c.prefix), "relay": into(&s.relays, c.relay),
		"interface-id": into(&s.byInterfaceID, c.hasText), "pd-pools": into(&s.pools, c.pools), "pools": into(&s.ranges, c.ranges),
		"user-context": into(&s.title, c.subnetName)})
	switch {
	case err != nil:
		return s, err
	case !s.prefix.IsValid():
		return s, c.failAt(at, "a subnet without its prefix, the key subnet")
	case s.id == 0 && c.family == scan.IPv4: // an address is on the link of its subnet
		return s, nil
	case s.id == 0:
		c.warn(at, NoLoss, "subnet %v has no \"id\": this matters only for leases outside of its prefix and its pd-pools", s.prefix)
		return s, nil
	}
	if other, used := c.ids[s.id]; used {
		return s, c.failAt(at, "subnet id %d is also that of the subnet at %v", s.id, c.flat.place(other))
	}
	c.ids[s.id] = at
	return s, nil
}

func (c *configReader) id() (uint32, error) {
	v, err := c.json.Unsigned(1<<32 - 2) // 4294967295 is Kea's own for "unused"
	return uint32(v), err
}

// spaces removes spaces and tabs from a subnet's prefix, as Kea does before it reads it.
var spaces = strings.NewReplacer(" ", "", "\t", "")

// plainPrefix removes spaces from a prefix, and leading zeros from its length. Kea accepts both, but netip does not.
func plainPrefix(text []byte) string {
	plain := spaces.Replace(string(text))
	address, length, _ := strings.Cut(plain, "/")
	if bits, err := strconv.Atoi(length); err == nil {
		return address + "/" + strconv.Itoa(bits)
	}
	return plain
}

func (c *configReader) prefix() (netip.Prefix, error) {
	at := c.json.Offset()
	text, err := c.json.String()
	if err != nil {
		return netip.Prefix{}, err
	}
	p, err := netip.ParsePrefix(plainPrefix(text))
	if err != nil {
		return netip.Prefix{}, c.failAt(at, "subnet: %w", err)
	}
	if p.Addr().Is4() != (c.family == scan.IPv4) {
		return netip.Prefix{}, c.failAt(at, c.family.Spell("subnet %v is not IPv6"), p)
	}
	return p.Masked(), nil
}

// relay reads the value of relay: {"ip-addresses": ["2001:db8::1"]}. Before Kea 1.4 it had one address, as ip-address.
func (c *configReader) relay() (relays []netip.Addr, err error) {
	if c.family == scan.IPv4 {
		return nil, c.json.Skip()
	}
	one := func() error {
		at := c.json.Offset()
		text, err := c.json.String()
		if err != nil {
			return err
		}
		a, ok := scan.ParseAddr(text)
		switch {
		case !ok:
			return c.failAt(at, "relay address %q is not IPv6", scan.Clip(text))
		case a.IsLinkLocalUnicast() || a.IsUnspecified() || a.IsMulticast() || a.IsLoopback() || a.Is4In6():
			c.warn(at, NoLoss, "relay address %v is not global: no relay can use it as link-address", a)
		default:
			relays = append(relays, a)
		}
		return nil
	}
	err = c.json.Members(scan.Members{"ip-addresses": func() error { return c.json.Array(one) }, "ip-address": one})
	return relays, err
}

func (c *configReader) addLink(at int, label, title string, relays []netip.Addr, subnets []subnet) error {
	if other, used := c.labels[label]; used {
		return c.failAt(at, "%s is also at %v", label, c.flat.place(other))
	}
	c.labels[label], c.subnets = at, append(c.subnets, subnets...)
	l := binding.Link{Label: label, Title: title, Complete: true}
	for _, s := range subnets {
		l.Pools = append(l.Pools, s.pools...)
		if c.family != scan.IPv4 {
			l.AddressPools = append(l.AddressPools, s.ranges...)
		}
		l.Complete = l.Complete && !s.byInterfaceID
		if err := serverconf.CheckPrefix(s.prefix); err != nil && len(subnets) > 1 {
			c.warn(at, Part, "subnet %v of %s is skipped, so a query by one of its addresses may miss leases: %v", s.prefix, label, err)
		} else {
			l.Prefixes = append(l.Prefixes, s.prefix)
		}
		if s.id != 0 {
			l.Names = append(l.Names, strconv.FormatUint(uint64(s.id), 10))
		}
	}
	l.Prefixes = slices.Compact(slices.SortedFunc(slices.Values(l.Prefixes), netip.Prefix.Compare))
	l.Relays = slices.Compact(slices.SortedFunc(slices.Values(relays), netip.Addr.Compare))
	ids, loss := len(l.Names), Part
	skipped, ok := serverconf.Fit(&l)
	if !ok || len(l.Names) < ids {
		loss = Subnets
	}
	for _, err := range skipped {
		c.warn(at, loss, "%v", err)
	}
	if ok {
		c.links = append(c.links, l)
	}
	return nil
}

// decodeName converts a name from Kea's configuration to UTF-8. Kea's strings are plain octets: Kea reads and writes \u00fc as the octet 0xfc. If the
// name is not valid UTF-8, each octet becomes the character with the same number.
func decodeName(name []byte) string {
	if utf8.Valid(name) {
		return string(name)
	}
	runes := make([]rune, len(name))
	for i, c := range name {
		runes[i] = rune(c)
	}
	return string(runes)
}
