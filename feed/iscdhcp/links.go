package iscdhcp

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/text"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Bounds of a configuration.
const (
	maxConfig  = 64 << 20 // octets of a file
	maxNesting = 100      // blocks in blocks, and includes in includes
)

// ErrMeaning is wrapped when a configuration has valid syntax but invalid content, such as a subnet without a prefix, or a file that includes
// itself.
var ErrMeaning = errors.New("not a usable configuration")

var errRead = errors.New("read dhcpd's configuration")

// ReadConfig reads the links from a configuration file of dhcpd and from the files that it includes. A shared network is one link with the
// prefixes of all its subnets, labelled "shared-network NAME". Any other subnet is a link labelled "subnet PREFIX". Shared networks and subnets
// may be inside group statements. A link's pools are the ranges of its prefix6 statements. A number is added to a duplicate label. The error is
// a *RecordError, or the error of opening a file.
//
// An included file with a relative name is looked up in the folder of the including file, and in its parent folders. ReadConfig ignores a subnet that cannot
// be a link, such as ::/0, an included file that cannot be read, and all other settings.
//
// A configuration without subnet6 is for dhcpd -4. Each of its subnets is a link, even if the subnet is in a shared network. A link's pools are
// then its ranges, without the fixed addresses of hosts. Only a Source resolves names after fixed-address.
func ReadConfig(path string) ([]binding.Link, error) {
	c, err := readConfig(path)
	if err != nil {
		return nil, err
	}
	return c.links, nil
}

// readConfig is like ReadConfig, but returns everything that it has found.
func readConfig(path string) (*configReader, error) {
	return readConfigOf(path, 0, DefaultVariables(), &filewatch.Files{})
}

// readConfigOf is like readConfig, for a server of the given family; 0 means either family. It adds each file to watched, even after an error.
func readConfigOf(path string, family ingestv1.Family, variables []Variable, watched *filewatch.Files) (*configReader, error) {
	c := &configReader{outermost: path, labels: map[string]int{}, family: ipv6, watched: watched, subOptions: definitions{}, commits: newCommits(variables)}
	c.v4.cache.ipv4 = true
	if err := c.read(path, nil); err != nil {
		return nil, err
	}
	lacks := "no subnet6: this is not the configuration of ISC's DHCPv6 server (usually dhcpd6.conf)"
	switch {
	case c.subnets > 0 && family != ipv4:
		c.fixed.given6 = inPools(c.fixed.given6, c.links)
		var replaced []error
		replaced, c.noRelayData = c.commits.check(len(c.unread) == 0)
		c.skipped = append(replaced, c.skipped...)
		return c, nil
	case len(c.v4.Prefixes) > 0 && family != ipv6:
		// Assume the worst about the unread part. It may have fixed addresses in any range, and it may set auto-partner-down.
		if len(c.unread) > 0 {
			c.v4.Ranges, c.failover.autoPartnerDown = nil, true
		}
		c.v4.unusable = c.v4.Skipped
		c.family, c.links, c.fixed, c.cache = ipv4, c.v4.Links(), c.v4.fixed, c.v4.cache
		c.skipped, c.fixed.ipv4 = c.v4.Skipped, true
		return c, nil
	case len(c.unread) > 0: // the subnets may be in the part that could not be read
		return nil, c.unread[0]
	case family == ipv4:
		lacks = "no subnet: this is not the configuration of ISC's DHCPv4 server (usually dhcpd.conf)"
	}
	return nil, &RecordError{File: path, Line: 1, Err: fmt.Errorf("%w: %s", ErrMeaning, lacks)}
}

// configReader parses a configuration and collects its settings.
type configReader struct {
	links   []binding.Link
	skipped []error // one error for each part that was read, but cannot be used
	unread  []error // one error for each part that could not be read
	subnets int
	labels  map[string]int // how often each label has occurred
	files   int
	nested  int             // nesting depth of the included files that are being read
	pools   []netip.Prefix  // the pools of delegated prefixes of the link that is being read
	ranges  []binding.Range // the address pools of the link that is being read
	fixed   fixedHosts
	cache   leaseCache
	times   leaseTimes
	v4      subnets4
	family  ingestv1.Family // the configuration's address family; if it is IPv4, readConfigOf fills links, skipped, fixed and cache from v4

	leases, leases6 string // the values of lease-file-name and dhcpv6-lease-file-name; empty if not set
	subOptions      definitions
	failover        failoverConfig
	commits         commits
	noRelayData     error // names the places where dhcpd records no relay data; from commits.check

	watched   *filewatch.Files
	outermost string
	path      string
	in        tokens
}

// read reads a configuration file of dhcpd. network is the shared network that encloses the include statement, or nil.
func (c *configReader) read(path string, network *binding.Link) error {
	c.files, c.nested = c.files+1, c.nested+1
	defer func() { c.nested-- }()
	if c.files > serverconf.MaxIncludes || c.nested > maxNesting {
		return fmt.Errorf("%w: more than %d files, or a file that includes itself: %s", ErrMeaning, serverconf.MaxIncludes, path)
	}
	c.watched.Add(path)
	source, err := text.ReadFile(path, maxConfig)
	if err != nil {
		return fmt.Errorf("%w: %w", errRead, err)
	}
	outerPath, outer := c.path, c.in
	c.path, c.in = path, tokens{text: source, line: 1, lines: true}
	defer func() { c.path, c.in = outerPath, outer }()
	return c.block(network, 0)
}

func (c *configReader) fail(t token, err error, what string) error {
	return &RecordError{File: c.path, Line: t.line, Err: newLineError(t, err, what).err}
}

// block reads the statements of dhcpd's configuration up to the end of the block, or of the file at depth 0.
func (c *configReader) block(network *binding.Link, depth int) error {
	var words []token
	for {
		t, err := c.in.next()
		if err != nil {
			return &RecordError{File: c.path, Line: t.line, Err: ErrString}
		}
		switch {
		case t.kind == end && depth == 0 && len(words) == 0:
			return nil
		case t.kind == end:
			return c.fail(t, ErrTorn, "end of file")
		case (t.is("{") || t.is("}")) && defines(words): // the type of a sub-option is a record
			continue
		case t.is("}") && depth == 0:
			return c.fail(t, ErrSyntax, "")
		case t.is("}"):
			return nil
		case t.is(";"):
			if err := c.statement(words, network); err != nil {
				return err
			}
		case t.is("{"):
			open := func() error {
				return c.commits.within(c.path, words, func() error { return c.open(t, words, network, depth+1) })
			}
			if err := c.cache.within(func() error { return c.v4.cache.within(open) }); err != nil {
				return err
			}
		default:
			words = append(words, t)
			continue
		}
		words = words[:0]
	}
}

// statement handles one configuration statement, such as an include, a pool or a fixed address.
func (c *configReader) statement(words []token, network *binding.Link) error {
	c.cache.statement(words)
	c.statement4(words)
	c.leaseFile(words)
	c.times.statement(words)
	c.commits.statement(c.path, words)
	if len(words) > 1 && words[0].named("ldap-server") {
		c.unread = append(c.unread, &RecordError{File: c.path, Line: words[0].line, Err: errLDAP})
	}
	if len(words) > 1 && (words[0].named("fixed-address6") || words[0].named("fixed-prefix6")) {
		c.fixed.blockIsFixed = true
		for text := range strings.SplitSeq(string(join(words[1:]).text), ",") {
			if p, err := typed.AddressOrPrefix(text); err == nil {
				c.fixed.given6 = append(c.fixed.given6, p.Masked())
			}
		}
		return nil
	}
	if len(words) > 1 && words[0].named("range6") {
		c.range6(words[1:])
		return nil
	}
	if len(words) > 2 && words[0].named("prefix6") {
		c.pool(words[1:])
		return nil
	}
	if len(words) != 2 || !words[0].named("include") {
		return nil
	}
	return c.include(words[1], network)
}

// include reads the included file that the token t names. If that file cannot be read, include adds the error to c.unread, and the rest of the
// configuration is still used. An example is a key file that only root may read.
func (c *configReader) include(t token, network *binding.Link) error {
	name, err := t.octets()
	if err != nil {
		return c.fail(t, ErrString, "include")
	}
	path, err := serverconf.FindInclude(string(name), c.path)
	if err != nil {
		path, err = serverconf.FindInclude(string(name), c.outermost)
	}
	if err == nil {
		if err = c.read(path, network); !errors.Is(err, errRead) {
			return err
		}
	}
	c.unread = append(c.unread, &RecordError{File: c.path, Line: t.line, Err: fmt.Errorf("include: %w", err)})
	return nil
}

// leaseFile looks for the name of dhcpd's lease file.
func (c *configReader) leaseFile(words []token) {
	if len(words) < 2 {
		return
	}
	switch last := words[len(words)-1]; { // "=" may stand before it
	case words[0].named("lease-file-name"):
		name, _ := last.octets() // dhcpd takes only a string
		c.leases = string(name)
	case words[0].named("dhcpv6-lease-file-name"):
		name, _ := last.octets()
		c.leases6 = string(name)
	}
}

// open reads a block of the configuration. words are the tokens before its "{".
func (c *configReader) open(t token, words []token, network *binding.Link, depth int) error {
	c.times.depth++
	defer func() { c.times.depth-- }()
	switch {
	case depth > maxNesting:
		return c.fail(t, ErrLong, "the nesting of blocks")
	case len(words) > 0 && words[0].named("host"):
		return c.fixed.count(func() error { return c.v4.fixed.count(func() error { return c.block(network, depth) }) })
	case len(words) == 3 && words[0].named("failover"):
		c.failover.pairs = append(c.failover.pairs, failoverPeer{name: string(words[2].text)})
	case len(words) == 4 && words[0].named("subnet"):
		c.subnet4(words, network)
	case len(words) == 2 && words[0].named("shared-network"):
		return c.network(words[1], depth)
	case len(words) > 1 && words[0].named("subnet6"):
		return c.subnet(join(words[1:]), network, depth)
	}
	return c.block(network, depth)
}

// join concatenates words into one token. dhcpd accepts spaces inside a prefix, as in 2001:db8:1:: / 64.
func join(words []token) token {
	t := words[0]
	for _, w := range words[1:] {
		t.text = append(t.text[:len(t.text):len(t.text)], w.text...)
	}
	return t
}

func (c *configReader) network(name token, depth int) error {
	octets := name.text
	if name.kind == quoted {
		var err error
		if octets, err = name.octets(); err != nil {
			return c.fail(name, ErrString, "shared-network")
		}
	}
	l := binding.Link{Label: "shared-network " + strings.ToValidUTF8(string(octets), "\uFFFD")}
	c.pools, c.ranges = nil, nil
	if err := c.block(&l, depth); err != nil {
		return err
	}
	if l.Pools, l.AddressPools = c.pools, c.ranges; len(l.Prefixes) > 0 { // a network without IPv6 prefixes belongs to dhcpd -4
		c.add(l, name)
	}
	return nil
}

// subnet reads a subnet6 and its block. network is the enclosing shared network, or nil.
func (c *configReader) subnet(t token, network *binding.Link, depth int) error {
	address, length, _ := strings.Cut(string(t.text), "/")
	p, err := netip.ParsePrefix(address + "/" + typed.Decimal(length))
	if err != nil || !p.Addr().Is6() || p != p.Masked() {
		return c.fail(t, ErrMeaning, "subnet6")
	}
	c.subnets++
	l := network
	if l == nil {
		l, c.pools, c.ranges = &binding.Link{Label: "subnet " + p.String()}, nil, nil
	}
	switch err := serverconf.CheckPrefix(p); {
	case p.Addr().IsLinkLocalUnicast(): // such a subnet only makes dhcpd listen on an interface; no client gets an address from it
	case err != nil:
		c.skipped = append(c.skipped, c.skip(t, err, "subnet6", serverconf.NoLink))
	case !slices.Contains(l.Prefixes, p):
		l.Prefixes = append(l.Prefixes, p)
	}
	if err := c.block(network, depth); err != nil || network != nil {
		return err
	}
	if l.Pools, l.AddressPools = c.pools, c.ranges; len(l.Prefixes) > 0 {
		c.add(*l, t)
	}
	return nil
}

// add adds a link, unless the cluster could not store it. dhcpd keeps two shared networks with the same name apart, so a duplicate label gets
// a number. Two subnets with the same prefix become one link in the cluster, with the pools of both.
func (c *configReader) add(l binding.Link, t token) {
	if c.labels[l.Label]++; c.labels[l.Label] > 1 {
		l.Label = fmt.Sprintf("%s (%d)", l.Label, c.labels[l.Label])
	}
	skipped, ok := serverconf.Fit(&l)
	for _, err := range skipped {
		c.skipped = append(c.skipped, &RecordError{File: c.path, Line: t.line, Err: err})
	}
	if ok {
		c.links = append(c.links, l)
	}
}
