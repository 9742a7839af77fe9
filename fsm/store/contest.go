package store

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// If two servers give one IPv4 address to different clients, the store keeps only the newer lease. The other lease is still in use, also after
// the winner has ended. So the store remembers it as a contest, and neither its address nor its client gets a negative answer. Unlike the
// table of disputes, contests are replicated, because answers depend on them. From format level 10 on.

// maxContests bounds the list. For a further lease, its whole source or server is in doubt: see dropClaims.
const maxContests = 4096

// contest is a lease that a source has in force, and that has lost against another source's lease for another client.
type contest struct {
	address [4]byte
	source  uint16
	agent   string       // whose newer report settles it; empty: that of any agent of the source
	until   binding.Time // the lease's expiry
	noted   binding.Time // when the source last sent it
	duid    []byte
	options []byte
	stale   bool // the lease has ended, and only this server still has it: see keepClaims
}

// contests is a list of contests, sorted by address, source and, from format level 11 on, agent.
type contests struct {
	list   []contest
	shared bool // whether a view has the list
}

func (c *contests) find(address [4]byte, source uint16) (int, bool) {
	return slices.BinarySearchFunc(c.list, source, func(x contest, source uint16) int {
		return cmp.Or(bytes.Compare(x.address[:], address[:]), cmp.Compare(x.source, source))
	})
}

// findContest is find for the contest of one agent. Below format level 11 the agents of a source share a contest.
func (s *Store) findContest(address [4]byte, source uint16, agent string) (int, bool) {
	if !s.pairs {
		return s.contests.find(address, source)
	}
	return slices.BinarySearchFunc(s.contests.list, agent, func(x contest, agent string) int {
		return x.compare(contest{address: address, source: source, agent: agent})
	})
}

func (x contest) compare(y contest) int {
	return cmp.Or(bytes.Compare(x.address[:], y.address[:]), cmp.Compare(x.source, y.source), cmp.Compare(x.agent, y.agent))
}

func (c *contests) own() {
	if c.shared {
		c.list, c.shared = slices.Clone(c.list), false
	}
}

// noteContest records that the IPv4 lease lost, of the client duid, is not in the store although its source has it.
// withinSource says that it has lost against another server of the same source.
func (s *Store) noteContest(duid []byte, lost *entry, withinSource bool) {
	x := s.newContest(duid, lost)
	if withinSource || s.runningAgent(lost.source, lost.gen) != nil {
		if x.agent = s.agentOf(lost); s.sourceAt(lost.source).proof.agent(x.agent) == nil { // nobody would settle it
			return
		}
	}
	s.addContest(x)
}

func (s *Store) newContest(duid []byte, e *entry) contest {
	return contest{address: [4]byte(e.octets[:4]), source: e.source, until: e.expiry(), noted: s.clock, duid: bytes.Clone(duid), options: bytes.Clone(e.options)}
}

func (s *Store) addContest(x contest) {
	c := &s.contests
	switch i, found := s.findContest(x.address, x.source, x.agent); {
	case found:
		c.own()
		c.list[i] = x
	case len(c.list) < maxContests:
		c.own()
		c.list = slices.Insert(c.list, i, x)
	case s.pairs && x.agent != "":
		s.dropClaims(x)
	default:
		t := &s.sourceAt(x.source).trust
		t.lostUntil = max(t.lostUntil, min(x.until, s.clock+maxEarly))
	}
}

// settleContest removes the contest of e's source for e's address, because the source has sent a newer report.
func (s *Store) settleContest(e *entry) {
	c := &s.contests
	if len(c.list) == 0 || !e.ipv4() {
		return
	}
	for _, agent := range [...]string{"", s.agentOf(e)} {
		if i, found := s.findContest([4]byte(e.octets[:4]), e.source, agent); found && c.list[i].agent == agent {
			c.own()
			c.list = slices.Delete(c.list, i, i+1)
		}
	}
}

func (c *contests) prune(now binding.Time) {
	c.removeIf(func(x contest) bool { return x.until <= now })
}

// removeBefore removes the contests of a source that it has not sent since the time t.
func (c *contests) removeBefore(source uint16, t binding.Time) {
	c.removeIf(func(x contest) bool { return x.source == source && x.noted < t })
}

func (c *contests) removeIf(gone func(contest) bool) {
	if slices.ContainsFunc(c.list, gone) {
		c.own()
		c.list = slices.DeleteFunc(c.list, gone)
	}
}

func (c *contests) count(source uint16, now binding.Time) (n int) {
	for i := range c.list {
		if c.list[i].source == source && c.list[i].until > now && !c.list[i].stale {
			n++
		}
	}
	return n
}

// staleAddresses returns the ended leases that the server of an agent still has, although its partner's updates have had time to arrive.
func (v *View) staleAddresses(src *source, a *agent) (stale []netip.Addr) {
	for _, x := range v.contests.list {
		if !x.stale || x.source != src.number || x.agent != a.Agent || x.until <= v.clock || x.noted+onTheWay > a.Complete {
			continue
		}
		if _, leased := v.findLive(binding.Key{Prefix: netip.PrefixFrom(netip.AddrFrom4(x.address), ipv4Bits)}); !leased {
			stale = append(stale, netip.AddrFrom4(x.address))
		}
	}
	return stale
}

// contestCounts returns a function that reports whether a contest forbids a negative answer. It does not if it has run out, or if it is the
// stale lease of a server that an operator has declared down at its partner.
func (v *View) contestCounts(s *proof.Set, now binding.Time) func(*contest) bool {
	return func(x *contest) bool {
		declaresDown := func(l proof.Look) bool { return l.Partner == proof.Down && l.Agent != x.agent }
		return x.until > now && !(x.stale && slices.ContainsFunc(s.Looks[v.resyncs[x.source-1].name], declaresDown))
	}
}

// ofAddress returns the source that has a contested lease of the address, or 0.
func (c *contests) ofAddress(a netip.Addr, counts func(*contest) bool) uint16 {
	for i, _ := c.find(a.As4(), 0); i < len(c.list) && c.list[i].address == a.As4(); i++ {
		if counts(&c.list[i]) {
			return c.list[i].source
		}
	}
	return 0
}

// matching returns a source that has a contested lease for which matches is true, or 0.
func (c *contests) matching(matches func(duid []byte, e *binding.Entry) bool, counts func(*contest) bool) uint16 {
	if len(c.list) == 0 {
		return 0
	}
	e := new(binding.Entry)
	for i := range c.list {
		x := &c.list[i]
		if e.State = binding.Active; x.stale {
			e.State = binding.Released
		}
		if e.Prefix, e.Options = netip.PrefixFrom(netip.AddrFrom4(x.address), ipv4Bits), x.options; matches(x.duid, e) && counts(x) {
			return x.source
		}
	}
	return 0
}
