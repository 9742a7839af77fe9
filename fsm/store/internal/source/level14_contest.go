package source

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// If two servers give one IPv4 address to different clients, the store keeps only the newer lease. But the older lease is still in use, even after the
// newer lease has ended. So the store remembers the older lease as a contest. A query for the address or the client of a contest gets no negative answer.
// Contests are replicated, because answers depend on them. The table of disputes is not replicated.

// MaxContests limits the list of contests. If it is full, a whole source or server is put in doubt instead: see dropClaims.
const MaxContests = 4096

// maxDisplaced limits the contests of displaced clients, so that they alone do not make contests scarce.
const maxDisplaced = MaxContests / 4

// contest is an IPv4 lease that a server still has, although it has lost a conflict or has ended in the table.
type contest struct {
	address [4]byte
	source  uint16
	agent   string       // a newer report from this agent removes the contest; empty means any agent of the source
	until   binding.Time // the lease's expiry
	noted   binding.Time // when the source last sent it
	duid    []byte
	options []byte
	stale   bool         // the lease has ended, and only this server still has it: see KeepClaimsAsContests
	deleted binding.Time // when its server has deleted the displaced lease, or 0: see NoteDisplacedDeleted
	granted binding.Time // the last transaction of a displaced lease, or 0
}

// contests is a list of contests, sorted by address, source and agent.
type contests struct {
	list   []contest
	shared bool // whether a view has the list
}

func (c *contests) find(address [4]byte, source uint16) (int, bool) {
	return slices.BinarySearchFunc(c.list, source, func(x contest, source uint16) int {
		return cmp.Or(bytes.Compare(x.address[:], address[:]), cmp.Compare(x.source, source))
	})
}

// findContest returns the position of an agent's contest for an address, and whether it exists.
func (s *Set) findContest(address [4]byte, source uint16, agent string) (int, bool) {
	return slices.BinarySearchFunc(s.contests.list, agent, func(x contest, agent string) int {
		return x.compare(contest{address: address, source: source, agent: agent})
	})
}

func (x contest) compare(y contest) int {
	order := cmp.Or(bytes.Compare(x.address[:], y.address[:]), cmp.Compare(x.source, y.source), cmp.Compare(x.agent, y.agent))
	if order == 0 && x.isDisplaced() { // a server has one lease of an address, but several clients may use it
		return bytes.Compare(x.duid, y.duid)
	}
	return order
}

func (c *contests) makeWritable() {
	if c.shared {
		c.list, c.shared = slices.Clone(c.list), false
	}
}

// NoteContest records that an IPv4 lease of the client duid has lost a conflict, and that its server still has it.
// withinSource says that it has lost against another server of the same source.
func (s *Set) NoteContest(duid []byte, lost *record.Entry, withinSource bool) {
	x := s.newContest(duid, lost)
	if withinSource || s.RunningAgent(lost.Source, lost.Generation) != nil {
		x.agent = s.AgentOf(lost)
		if s.At(lost.Source).Proof.agent(x.agent) == nil { // nobody would settle it
			return
		}
	}
	s.addContest(x)
}

// NoteDisplaced records that the servers have overwritten the IPv4 lease of the client duid, who may still use it. The contest belongs to
// no agent, so no report of another client removes it.
func (s *Set) NoteDisplaced(duid []byte, lost *record.Entry) {
	x := s.newContest(duid, lost)
	x.agent, x.stale, x.granted = severalAgents, true, lost.LastTransaction
	if len(s.contests.list) < MaxContests && s.contests.countDisplaced() < maxDisplaced {
		s.addContest(x)
	} else {
		s.doubtSource(x)
	}
}

func (c *contests) countDisplaced() (n int) {
	for i := range c.list {
		if c.list[i].isDisplaced() {
			n++
		}
	}
	return n
}

// SettleDisplaced removes that record, because its client has got the lease e again, or has given it back. It reports whether there was one.
func (s *Set) SettleDisplaced(duid []byte, e *record.Entry) bool {
	i, found := s.findDisplaced(duid, e)
	if !found {
		return false
	}
	s.contests.makeWritable()
	s.contests.list = slices.Delete(s.contests.list, i, i+1)
	return true
}

// NoteDisplacedDeleted records that a server has deleted the lease of the displaced client duid. That may be another client's release.
func (s *Set) NoteDisplacedDeleted(duid []byte, e *record.Entry) {
	if i, found := s.findDisplaced(duid, e); found {
		s.contests.makeWritable()
		s.contests.list[i].deleted = s.Clock
	}
}

// SettleDeleted forgets the displaced clients whose deletions the lease e has survived. These were their own releases.
func (s *Set) SettleDeleted(e *record.Entry) {
	address, source := [4]byte(e.Octets[:4]), e.Source
	s.contests.removeIf(func(x contest) bool { return x.deleted != 0 && x.address == address && x.source == source })
}

// settleDeletedApart forgets the displaced clients of an address if all their leases were deleted, and the pair has had no contact since it gave
// the address twice. No server has passed a release on then, so each client has left.
func (s *Set) settleDeletedApart() {
	mayBeInUse := func(x *contest) bool {
		mayHaveMet := func(a Agent) bool {
			return a.Partner != proof.Apart || a.contactLost > x.noted || a.Complete < x.deleted+OnTheWay
		}
		return x.isDisplaced() && (x.deleted == 0 || slices.ContainsFunc(s.At(x.source).Proof.agents, mayHaveMet))
	}
	left := map[[4]byte]bool{}
	for _, x := range s.contests.list {
		if x.deleted != 0 && s.contests.ofAddress(netip.AddrFrom4(x.address), mayBeInUse) == 0 {
			left[x.address] = true
		}
	}
	s.contests.removeIf(func(x contest) bool { return x.deleted != 0 && left[x.address] })
}

// SettleMovedOn forgets that the client duid was displaced from an address, if it has since got the lease e of another one on the same link.
func (s *Set) SettleMovedOn(duid []byte, e *record.Entry, link binding.LinkID) {
	s.contests.removeIf(func(x contest) bool {
		if !x.isDisplaced() || x.source != e.Source || x.noted >= e.LastTransaction || !bytes.Equal(x.duid, duid) {
			return false
		}
		isSameClient := bytes.Equal(record.Lease4(nil, x.options).ClientID, record.Lease4(nil, e.Options).ClientID) // one MAC address may have several
		return isSameClient && slices.Contains(slices.Collect(s.Links.Snapshot().Containing(netip.AddrFrom4(x.address))), link)
	})
}

// HasSeenDisplaced reports whether the agent that has sent e has looked at its server since the client duid was displaced from e's address.
func (s *Set) HasSeenDisplaced(duid []byte, e *record.Entry) bool {
	i, found := s.findDisplaced(duid, e)
	a := s.RunningAgent(e.Source, e.Generation)
	return found && a != nil && a.Complete > s.contests.list[i].noted
}

// DisplacedGrant returns the last transaction of the lease that the client duid was displaced from at e's address, and whether there is one.
func (s *Set) DisplacedGrant(duid []byte, e *record.Entry) (at binding.Time, found bool) {
	i, found := s.findDisplaced(duid, e)
	if !found {
		return 0, false
	}
	return s.contests.list[i].granted, true
}

// HasDisplaced reports whether any client of e's source is displaced from e's address.
func (s *Set) HasDisplaced(e *record.Entry) bool {
	isOfSource := func(x *contest) bool { return x.isDisplaced() && x.source == e.Source && x.until > s.Clock }
	return s.contests.ofAddress(netip.AddrFrom4([4]byte(e.Octets[:4])), isOfSource) != 0
}

func (s *Set) findDisplaced(duid []byte, e *record.Entry) (int, bool) {
	return s.contests.findDisplaced(contest{address: [4]byte(e.Octets[:4]), source: e.Source, agent: severalAgents, duid: duid, options: e.Options})
}

// findDisplaced returns the position of the displaced client x, and whether it is in the list. Clients with one MAC address are adjacent.
func (c *contests) findDisplaced(x contest) (int, bool) {
	i, _ := slices.BinarySearchFunc(c.list, x, contest.compare)
	for ; i < len(c.list) && c.list[i].compare(x) == 0; i++ {
		if !record.HaveOtherClientIDs(x.duid, x.options, c.list[i].options) {
			return i, true
		}
	}
	return i, false
}

func (x contest) isDisplaced() bool { return x.agent == severalAgents }

func (s *Set) newContest(duid []byte, e *record.Entry) contest {
	return contest{address: [4]byte(e.Octets[:4]), source: e.Source, until: e.Expiry(), noted: s.Clock, duid: bytes.Clone(duid), options: bytes.Clone(e.Options)}
}

func (s *Set) addContest(x contest) {
	c := &s.contests
	i, found := s.findContest(x.address, x.source, x.agent)
	if x.isDisplaced() {
		i, found = c.findDisplaced(x)
	}
	switch {
	case found:
		c.makeWritable()
		c.list[i] = x
	case len(c.list) < MaxContests:
		c.makeWritable()
		c.list = slices.Insert(c.list, i, x)
	case x.agent != "":
		s.dropClaims(x)
	default:
		s.doubtSource(x)
	}
}

// doubtSource puts the whole source of x in doubt, because the list has no room for x.
func (s *Set) doubtSource(x contest) {
	s.DoubtUntil(s.At(x.source), x.until)
}

// SettleContest removes the contest of e's source for e's address, because the source has sent a newer report.
func (s *Set) SettleContest(e *record.Entry) {
	c := &s.contests
	if len(c.list) == 0 || !e.IPv4() {
		return
	}
	for _, agent := range [...]string{"", s.AgentOf(e)} {
		if i, found := s.findContest([4]byte(e.Octets[:4]), e.Source, agent); found && c.list[i].agent == agent {
			c.makeWritable()
			c.list = slices.Delete(c.list, i, i+1)
		}
	}
}

func (c *contests) prune(now binding.Time) {
	c.removeIf(func(x contest) bool { return x.until <= now })
}

// removeBefore removes the contests of a source that it has not sent since the time t.
func (c *contests) removeBefore(source uint16, t binding.Time) {
	c.removeIf(func(x contest) bool { return x.source == source && x.noted < t && !x.isDisplaced() })
}

func (c *contests) removeIf(gone func(contest) bool) {
	if slices.ContainsFunc(c.list, gone) {
		c.makeWritable()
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

func (c *contests) displacedAddresses(source uint16, now binding.Time) (addresses []netip.Addr) {
	for _, x := range c.list {
		if x.isDisplaced() && x.source == source && x.until > now {
			addresses = append(addresses, netip.AddrFrom4(x.address))
		}
	}
	return slices.Compact(addresses)
}

// staleAddresses returns the addresses of leases that have ended in the cluster, but that the agent's server still has. It omits addresses that are
// leased again, and ends so recent that the server may not have heard of them yet.
func (v *View) staleAddresses(src *Source, a *Agent, isLeased func(netip.Addr) bool) (stale []netip.Addr) {
	for _, x := range v.contests.list {
		isOwn := x.source == src.Number && x.agent == a.Agent
		if !x.stale || !isOwn || x.until <= v.Clock || x.noted+OnTheWay > a.Complete {
			continue
		}
		if !isLeased(netip.AddrFrom4(x.address)) {
			stale = append(stale, netip.AddrFrom4(x.address))
		}
	}
	return stale
}

// contestCounts returns a function that reports whether a contest forbids the answer "no lease". Every contest does, with two exceptions. One is a
// contest that has run out. The other is a stale contest, if an operator has told another server of the source that its partners are down.
func (v *View) contestCounts(s *proof.Set, now binding.Time) func(*contest) bool {
	return func(x *contest) bool {
		declaresDown := func(l proof.Look) bool { return l.Partner == proof.Down && l.Agent != x.agent }
		return x.until > now && !(x.stale && !x.isDisplaced() && slices.ContainsFunc(s.Looks[v.sources[x.source-1].Name], declaresDown))
	}
}

// ofAddress returns the source of the first contest for the address, or 0. It skips a contest if the function counts returns false for it.
func (c *contests) ofAddress(a netip.Addr, counts func(*contest) bool) uint16 {
	for i, _ := c.find(a.As4(), 0); i < len(c.list) && c.list[i].address == a.As4(); i++ {
		if counts(&c.list[i]) {
			return c.list[i].source
		}
	}
	return 0
}

// matching returns the source of the first contest for which both functions return true, or 0.
func (c *contests) matching(matches func(duid []byte, e *binding.Entry) bool, counts func(*contest) bool) uint16 {
	if len(c.list) == 0 {
		return 0
	}
	e := new(binding.Entry)
	for i := range c.list {
		x := &c.list[i]
		e.State = binding.Active
		if x.stale {
			e.State = binding.Released
		}
		e.Prefix, e.Options = netip.PrefixFrom(netip.AddrFrom4(x.address), record.IPv4Bits), x.options
		if matches(x.duid, e) && counts(x) {
			return x.source
		}
	}
	return 0
}

// ContestsAreScarce reports whether half of the room for contests is in use.
func (s *Set) ContestsAreScarce() bool { return len(s.contests.list) >= MaxContests/2 }

// FormerContest is a contest of format level 14, converted to the fact that level 15 stores for the address.
type FormerContest struct {
	Address record.Address
	copies.Fact
}

// TakeContests removes all contests. It returns the contests that have not run out, converted to facts. A contest has no stamp and no lifetime, so each
// fact gets the stamp 1, and a lifetime that lasts until the contest would have run out.
func (s *Set) TakeContests(servers *Servers) (all []FormerContest) {
	for _, x := range s.contests.list {
		if x.until <= s.Clock {
			continue
		}
		began, l := min(cmp.Or(x.granted, x.noted), s.Clock), record.Lease4(x.duid, x.options)
		f := copies.Fact{Server: servers.Named(x.source, []byte(x.agent)), Port: l.RelayAgentInfo, HasPort: len(l.RelayAgentInfo) > 0, At: began, Seen: x.noted,
			DUID: x.duid, Options: x.options, Stamp: 1, LastTransaction: began, Valid: uint32(min((x.until-began)/1000+1, binding.Time(binding.Infinity)))}
		if agents := s.At(x.source).Proof.agents; x.isDisplaced() && len(agents) > 0 {
			f.Server, f.Passed = servers.Named(x.source, []byte(agents[0].Agent)), true
			if f.Server.HasPartner {
				f.End, f.Reason, f.EndAt = copies.Overwritten, binding.Reassigned, began
			}
		} else {
			f.Origin, _ = servers.NewestOrigin(f.Server)
			f.Held, f.Settled = true, x.stale
		}
		all = append(all, FormerContest{record.Address{Octets: [16]byte{x.address[0], x.address[1], x.address[2], x.address[3]}, Bits: record.IPv4Bits}, f})
	}
	s.contests = contests{}
	return all
}
