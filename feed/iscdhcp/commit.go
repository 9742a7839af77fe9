package iscdhcp

import (
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
)

// dhcpd runs only one block "on commit" for a lease: the last one of the innermost scope. The block of a client's class or host replaces that
// of any pool.

// commitBlock is one block "on commit".
type commitBlock struct {
	place       string          // file and line
	conditional bool            // it is inside "if" or "switch", and so only for some clients
	ours        bool            // it sets a Variable
	others      map[string]bool // its other statements
}

// lacksPartOf reports whether b lacks one of the site's own statements in other. That statement is lost if b runs in place of other.
func (b *commitBlock) lacksPartOf(other *commitBlock) bool {
	for text := range other.others {
		if !b.others[text] {
			return true
		}
	}
	return false
}

// configScope is the whole configuration, or a part of it such as a subnet, a pool or a class.
type configScope struct {
	outer    *configScope
	name     string // of the subnet, class or host; inner scopes inherit it
	blocks   []*commitBlock
	hasPools bool
	isClient bool // a class, or a host whose leases are in the lease file
}

// chain returns the blocks that apply in s. Each replaces those before it.
func (s *configScope) chain() []*commitBlock {
	if s == nil {
		return nil
	}
	return append(s.outer.chain(), s.blocks...)
}

// commits collects the blocks "on commit" of a configuration of dhcpd -6.
type commits struct {
	variables []Variable
	scopes    []*configScope // the first is the whole configuration
	hasOurs   bool           // some statement sets a Variable
	isLoose   bool           // such a statement is outside all blocks, so no block can replace it
	at        commitPosition
}

// commitPosition says where the reader is.
type commitPosition struct {
	scope       *configScope
	block       *commitBlock // nil outside of a block "on"
	conditional bool
}

func newCommits(variables []Variable) commits {
	root := &configScope{}
	return commits{variables: variables, scopes: []*configScope{root}, at: commitPosition{scope: root}}
}

func hasWord(words []token, keywords ...string) bool {
	return slices.ContainsFunc(words, func(t token) bool { return slices.ContainsFunc(keywords, t.named) })
}

// begin returns a new block if the words are those of an event, as in "on expiry or commit". Otherwise it returns nil.
func (c *commits) begin(path string, words []token) *commitBlock {
	i := slices.IndexFunc(words, func(t token) bool { return t.named("on") }) // a label of a switch may stand before it
	if i < 0 || !hasWord(words[i:], "commit", "expiry", "release") {
		return nil
	}
	b := &commitBlock{place: fmt.Sprintf("%s:%d", path, words[i].line), conditional: c.at.conditional, others: map[string]bool{}}
	if hasWord(words[i:], "commit") {
		c.at.scope.blocks = append(c.at.scope.blocks, b)
	}
	return b
}

// statement records a statement of the file at path.
func (c *commits) statement(path string, words []token) {
	switch b := c.at.block; {
	case len(words) == 0:
	case len(words) > 1 && words[0].named("set") && slices.ContainsFunc(c.variables, func(v Variable) bool { return v.Name == string(words[1].text) }):
		if c.hasOurs, c.isLoose = true, c.isLoose || b == nil; b != nil {
			b.ours = true
		}
	case b != nil:
		b.others[string(join(words).text)] = true
	case hasWord(words[:1], "range6", "prefix6"):
		c.at.scope.hasPools = true
	case hasWord(words[:1], "fixed-address6", "fixed-prefix6"):
		c.at.scope.isClient = false
	default:
		c.begin(path, words) // "on commit;" is an empty block
	}
}

// within calls read for the braces after these words.
func (c *commits) within(path string, words []token, read func() error) error {
	outer := c.at
	defer func() { c.at = outer }()
	if outer.block != nil || len(words) == 0 {
		return read()
	}
	switch c.at.block = c.begin(path, words); {
	case c.at.block != nil:
	case hasWord(words[:1], "if", "elsif", "else", "switch", "case", "default:"):
		c.at.conditional = true
	default:
		s := &configScope{outer: outer.scope, name: outer.scope.name, isClient: hasWord(words[:1], "class", "subclass", "host")}
		if len(words) > 1 && (s.isClient || words[0].named("subnet6")) {
			s.name = fmt.Sprintf("%s %.60s", words[0].keyword(), join(words[1:]).text)
		}
		c.scopes, c.at.scope = append(c.scopes, s), s
	}
	return read()
}

// commitLosses has what dhcpd does not run.
type commitLosses struct {
	places   map[string][]string // by cause: the subnets, classes and hosts without relay data
	causes   []string            // the keys of places, in the order of the configuration
	replaced []error             // one for each block that replaces statements of the site's own
	seen     map[any]bool
}

func (l *commitLosses) isNew(key any) bool {
	defer func() { l.seen[key] = true }()
	return !l.seen[key]
}

func (l *commitLosses) addNoRelayData(cause, name string) {
	if l.places[cause] == nil {
		l.causes = append(l.causes, cause)
	}
	if l.isNew([2]string{cause, name}) {
		l.places[cause] = append(l.places[cause], name)
	}
}

// judge notes which statements are lost in the scope where chain applies. For a class or host, ofPools has the pools' blocks, which chain also
// replaces. dhcpd may run the last block without a condition, or any block after it.
func (l *commitLosses) judge(name string, chain, ofPools []*commitBlock) {
	first := len(chain) - 1
	for first >= 0 && chain[first].conditional {
		first--
	}
	if first < 0 && len(ofPools) == 0 && !slices.ContainsFunc(chain, func(b *commitBlock) bool { return b.ours }) {
		l.addNoRelayData(`no block "on commit" records it`, name)
	}
	for _, b := range chain[max(first, 0):] {
		cause := fmt.Sprintf(`"on commit" at %s lacks Leasehold's lines`, b.place)
		for _, lost := range slices.Concat(ofPools, chain[:first+1]) { // of two blocks with conditions, each may have its own clients
			if lost.ours {
				cause = fmt.Sprintf(`"on commit" at %s replaces the one at %s`, b.place, lost.place)
			}
			if b.lacksPartOf(lost) && l.isNew([2]*commitBlock{b, lost}) {
				l.replaced = append(l.replaced, fmt.Errorf(`"on commit" at %s replaces the one at %s, so dhcpd does not run your statements there for %s `+
					`(put them into one block)`, b.place, lost.place, name))
			}
		}
		if !b.ours {
			l.addNoRelayData(cause, name)
		}
	}
}

// check returns an error for each block that replaces the site's own statements. A further error names where dhcpd records no relay data. isWhole is
// false if a part of the configuration could not be read.
func (c *commits) check(isWhole bool) (replaced []error, noRelayData error) {
	l := commitLosses{places: map[string][]string{}, seen: map[any]bool{}}
	var ofPools []*commitBlock
	for _, s := range c.scopes {
		if chain := s.chain(); s.hasPools {
			if l.judge(s.name, chain, nil); len(chain) > 0 && l.isNew(chain[len(chain)-1]) {
				ofPools = append(ofPools, chain[len(chain)-1])
			}
		}
	}
	for _, s := range c.scopes {
		if own := s.chain()[len(c.scopes[0].blocks):]; s.isClient && len(own) > 0 && !slices.Contains(ofPools, own[len(own)-1]) {
			l.judge(s.name, own, ofPools)
		}
	}
	if len(l.causes) == 0 || c.isLoose || !isWhole && !c.hasOurs { // our lines may be in the part that was not read
		return l.replaced, nil
	}
	for i, cause := range l.causes {
		l.causes[i] = fmt.Sprintf("for %s, because %s", serverconf.Few(l.places[cause], ", "), cause)
	}
	return l.replaced, fmt.Errorf("dhcpd does not store relay data %s: queries by relay-id and remote-id miss these leases, and a client that moves stays at its old port "+
		"(put Leasehold's lines into each block: see Relay data in docs/isc-dhcpd.md)", serverconf.Few(l.causes, ", and "))
}
