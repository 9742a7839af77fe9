package iscdhcp

import (
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
)

// dhcpd runs only one "on commit" block for a lease: the last block of the innermost scope. A block in the client's class or host replaces the block
// of any pool. This file finds the statements that never run for that reason, both Leasehold's lines for relay data and the operator's own.

// commitBlock is one "on commit" block of dhcpd's configuration.
type commitBlock struct {
	place       string          // file and line
	conditional bool            // whether the block is inside "if" or "switch", and so applies only to some clients
	ours        bool            // whether the block has Leasehold's lines, which set a Variable
	others      map[string]bool // the block's other statements, which are the operator's own
}

// lacksPartOf reports whether b lacks one of the operator's statements in the block "other". If b replaces that block, the statement does not run.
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
	name     string // the name of the subnet, class or host; inner scopes inherit it
	blocks   []*commitBlock
	hasPools bool
	isClient bool // whether the scope is a class, or a host whose leases are in the lease file
}

// chain returns the "on commit" blocks of s and of the scopes around it, the outermost first. Each block replaces the blocks before it.
func (s *configScope) chain() []*commitBlock {
	if s == nil {
		return nil
	}
	return append(s.outer.chain(), s.blocks...)
}

// commits collects the "on commit" blocks of a configuration of dhcpd -6.
type commits struct {
	variables []Variable
	scopes    []*configScope // the first is the whole configuration
	hasOurs   bool           // whether any statement sets a Variable
	isLoose   bool           // whether a Variable is set outside all "on" blocks, where no block can replace the statement
	at        commitPosition
}

// commitPosition is the scope and the block that are being read.
type commitPosition struct {
	scope       *configScope
	block       *commitBlock // nil outside of an "on" block
	conditional bool
}

func newCommits(variables []Variable) commits {
	root := &configScope{}
	return commits{variables: variables, scopes: []*configScope{root}, at: commitPosition{scope: root}}
}

func hasWord(words []token, keywords ...string) bool {
	return slices.ContainsFunc(words, func(t token) bool { return slices.ContainsFunc(keywords, t.named) })
}

// begin returns a new block if the words begin an event handler, such as "on expiry or commit". Otherwise it returns nil.
func (c *commits) begin(path string, words []token) *commitBlock {
	i := slices.IndexFunc(words, func(t token) bool { return t.named("on") }) // a case label of a switch may come before "on"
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

// within calls the function "read" for the contents of a pair of braces. The parameter "words" has the words before the opening brace. During the call, c.at is
// the block, condition or scope that the words begin.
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

// commitLosses collects the statements that dhcpd does not run, because an "on commit" block is missing or replaced.
type commitLosses struct {
	places   map[string][]string // for each cause, the subnets, classes and hosts that get no relay data
	causes   []string            // the keys of places, in the order of the configuration
	replaced []error             // one error for each block that replaces statements of the operator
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

// judge records which statements dhcpd does not run in the scope with the given name. The parameter "chain" has the blocks that apply in that scope. For a
// class or a host, these blocks also replace the blocks of the pools, which are passed in ofPools.
//
// The block that runs is either the last unconditional block in "chain", or any conditional block after it.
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
		// Conditional blocks are not compared with each other, because each of them may apply to different clients.
		for _, lost := range slices.Concat(ofPools, chain[:first+1]) {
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

// check returns one error for each block that replaces statements of the operator. The result noRelayData names the places where dhcpd records no
// relay data. The parameter isWhole is false if a part of the configuration could not be read.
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
	if len(l.causes) == 0 || c.isLoose || !isWhole && !c.hasOurs { // Leasehold's lines may be in the part that was not read
		return l.replaced, nil
	}
	for i, cause := range l.causes {
		l.causes[i] = fmt.Sprintf("for %s, because %s", serverconf.Few(l.places[cause], ", "), cause)
	}
	return l.replaced, fmt.Errorf("dhcpd does not store relay data %s: queries by relay-id and remote-id miss these leases, and a client that moves stays at its old port "+
		"(put Leasehold's lines into each block: see Relay data in docs/isc-dhcpd.md)", serverconf.Few(l.causes, ", and "))
}
