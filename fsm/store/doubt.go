package store

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// At format level 9, an IPv4 source is in doubt unless the leader keeps vouching for it. If the agent's reports stop, or the leader fails, the
// last vouch times out. A vouch is a promise and no proof, so from level 10 on nodes decide by judge.go instead.

// VouchFor is how long an IPv4 source counts as up to date after the leader has vouched for it. Afterwards the source is in doubt.
const VouchFor = 5 * time.Second

// trust holds the facts that decide whether the cluster has all leases of an IPv4 source.
type trust struct {
	vouched   binding.Time // end of the last vouch; 0 if there was none; never if a command made the resync, and no agent is expected
	lostUntil binding.Time // until when leases may be valid that the server has lost, and the cluster never had
	longest   uint32       // the longest finite lease time that the source has reported, in seconds
	recalled  bool         // whether the newest resync repeated a lease that was reported while the leader vouched
}

func (t *trust) holds(now binding.Time) bool { return t.lostUntil <= now && now < t.vouched }

func (t *trust) granted(valid uint32) {
	if valid != binding.Infinity {
		t.longest = max(t.longest, valid)
	}
}

// Vouch records that the agents of the listed sources are up to date. The argument numbers is the sorted list of these sources' numbers.
// Every other IPv4 source is in doubt from this moment, unless that source needs no agent (see Statement.Once).
func (s *Store) Vouch(index uint64, clock binding.Time, numbers []uint16) {
	s.begin(index, clock)
	defer s.mu.Unlock()
	for _, src := range s.sources {
		switch _, listed := slices.BinarySearch(numbers, src.number); {
		case src.family != binding.IPv4:
		case listed && src.lastResync > 0:
			src.trust.vouched = s.clock.Add(VouchFor)
		case src.trust.vouched != never:
			src.trust.vouched = min(src.trust.vouched, s.clock)
		}
	}
}

// judgeTrust updates the trust in a source at the end of its resync st. It is called after judge.
func (s *Store) judgeTrust(src *source, st *statement, end StatementEnd) {
	t := &src.trust
	switch {
	case st.Once:
		if t.vouched = never; st.All {
			t.lostUntil = 0
		}
	case t.vouched != 0 && t.vouched <= st.began && s.mayHaveLost(src, st, end):
		t.lostUntil = s.clock.Add(time.Duration(t.longest) * time.Second)
	}
}

// mayHaveLost reports whether a server may have lost its leases while its agent was not running. Then neither the server nor the cluster
// knows the leases given out in that time. This is assumed if st, the first resync of a new session, shows no link to the time before: not
// the same Memory, no repeated lease, and no older data. If the age of the data is unknown, leases must also be missing.
func (s *Store) mayHaveLost(src *source, st *statement, end StatementEnd) bool {
	if st.All || src.trust.recalled {
		return false
	}
	missing := false
	for i := range src.statements {
		switch x := &src.statements[i]; {
		case x.began < src.trust.vouched && (x.Epoch == st.Epoch || x.Memory == st.Memory && st.Memory != 0): // a later resync may have been aborted
			return false
		case x.lost && src.stated[x.gen] > 0:
			missing = true
		}
	}
	if end.Dated {
		return s.clock.Add(-time.Duration(end.DataAge)*time.Second) > src.trust.vouched
	}
	return missing
}

// trusted is the trust in a view's IPv4 sources, in the form that answers need. It is built on first use.
type trusted struct {
	once         sync.Once
	byName       map[string]*source // of both families
	withoutLinks []*source          // from format level 10 on: IPv4 sources without links that may have more leases
	linkless     []*trust           // sources without links: any address may be theirs
	stated       bool
}

func (st *state) trust() *trusted {
	t := &st.trusted
	t.once.Do(func() {
		t.byName = map[string]*source{}
		for i := range st.resyncs {
			src := &st.resyncs[i]
			if t.byName[src.name] = src; src.family != binding.IPv4 {
				continue
			}
			t.stated = t.stated || src.lastResync > 0
			if src.linkless && src.counts() {
				t.withoutLinks = append(t.withoutLinks, src)
			}
			if src.linkless && (src.trust.vouched != 0 || src.resyncing) { // not single leases that an operator has pushed
				t.linkless = append(t.linkless, &src.trust)
			}
		}
	})
	return t
}

func (t *trusted) holds(source string, now binding.Time) bool {
	x := t.byName[source]
	return x != nil && x.trust.holds(now)
}

// sourceNamed returns the source with this name, or nil.
func (st *state) sourceNamed(name string) *source { return st.trust().byName[name] }

var _ binding.View4 = (*View)(nil)

// Stated4 reports whether any IPv4 source has completed a resync.
func (v *View) Stated4() bool { return v.trust().stated }

// Vacancy returns the status of an IPv4 address, assuming that the address has no active lease. It relies on proofs that are up to
// VouchFor old, so it may miss a new lease. The first matching rule applies:
//
//	the address is in a pool of a source that is not in doubt   Free: servers that share a pool also share its leases
//	the address is in a pool of a source in doubt               InDoubt
//	the address is in subnets whose sources are all in doubt    InDoubt: the address may be reserved for a client
//	a source without subnets is in doubt, or Stated4 is false   InDoubt
//	otherwise                                                   Unpooled
func (v *View) Vacancy(a netip.Addr, now binding.Time) binding.Vacancy {
	t := v.trust()
	var served, sure, pooled bool
	for id := range v.links.Containing(a) {
		for _, server := range v.links.Servers(id) {
			holds, in := t.holds(server.Source, now), slices.ContainsFunc(server.Pools, func(p netip.Prefix) bool { return p.Contains(a) })
			if holds && in {
				return binding.Free
			}
			served, sure, pooled = true, sure || holds, pooled || in
		}
	}
	if pooled || served && !sure || !t.stated || slices.ContainsFunc(t.linkless, func(x *trust) bool { return !x.holds(now) }) {
		return binding.InDoubt
	}
	return binding.Unpooled
}

// AppendPools appends to dst the pools whose unleased addresses have the status binding.Free. The pools are whole: leased addresses are not
// cut out. The pools are sorted by address, and do not overlap.
func (v *View) AppendPools(dst []binding.Pool, now binding.Time) []binding.Pool {
	t := v.trust()
	return v.appendPools(dst, func(source string) bool { return t.holds(source, now) })
}

// AppendAllPools is like AppendPools, but also appends the pools of sources that are in doubt.
func (v *View) AppendAllPools(dst []binding.Pool) []binding.Pool {
	return v.appendPools(dst, func(string) bool { return true })
}

func (v *View) appendPools(dst []binding.Pool, of func(source string) bool) []binding.Pool {
	from := len(dst)
	for id := range v.links.All() {
		for _, server := range v.links.Servers(id) {
			if of(server.Source) {
				dst = appendWithin(dst, id, server.Pools, v.links.Prefixes(id))
			}
		}
	}
	slices.SortFunc(dst[from:], func(x, y binding.Pool) int {
		return cmp.Or(x.Prefix.Addr().Compare(y.Prefix.Addr()), x.Prefix.Bits()-y.Prefix.Bits(), cmp.Compare(x.Link, y.Link))
	})
	out := dst[:from]
	for _, p := range dst[from:] {
		if len(out) == from || !out[len(out)-1].Prefix.Overlaps(p.Prefix) { // else it lies within the one before
			out = append(out, p)
		}
	}
	return out
}

// appendWithin appends those parts of a link's pools that lie in its prefixes.
func appendWithin(dst []binding.Pool, id binding.LinkID, pools, prefixes []netip.Prefix) []binding.Pool {
	for _, pool := range pools {
		for _, p := range prefixes {
			if !p.Overlaps(pool) {
				continue
			}
			if p.Bits() < pool.Bits() {
				p = pool
			}
			dst = append(dst, binding.Pool{Link: id, Prefix: p})
		}
	}
	return dst
}
