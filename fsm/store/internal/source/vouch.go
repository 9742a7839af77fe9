package source

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// At format level 9, an IPv4 source is in doubt unless the leader keeps vouching for it. If the agent's reports stop, or the leader fails, the
// last vouch times out. A vouch is a promise and no proof, so from level 10 on nodes decide by judge.go instead.

// VouchFor is how long an IPv4 source counts as up to date after the leader has vouched for it. Afterwards the source is in doubt.
const VouchFor = 5 * time.Second

// trust holds the facts that decide whether the cluster has all leases of an IPv4 source.
type trust struct {
	Vouched   binding.Time // end of the last vouch; 0 if there was none; never if a command made the resync, and no agent is expected
	LostUntil binding.Time // until when leases may be valid that the server has lost, and the cluster never had
	firmUntil binding.Time // the part of LostUntil that restored data does not end; from format level 14 on
	lossFound binding.Time // during a doubt: when the resync began that has raised it; from format level 14 on
	longest   uint32       // the longest finite lease time that the source has reported, in seconds
	recalled  bool         // whether the newest resync repeated a lease that was reported while the leader vouched, or there never was one
}

func (t *trust) holds(now binding.Time) bool { return t.LostUntil <= now && now < t.Vouched }

func (t *trust) endDoubt() { t.LostUntil, t.firmUntil = 0, 0 }

func (t *trust) NoteLeaseTime(valid uint32) {
	if valid != binding.Infinity {
		t.longest = max(t.longest, valid)
	}
}

// Vouch records that the agents of the listed sources are up to date.
// See store.Store.Vouch for details.
func (s *Set) Vouch(numbers []uint16) {
	for _, src := range s.All {
		switch _, listed := slices.BinarySearch(numbers, src.Number); {
		case src.Family != binding.IPv4:
		case listed && src.LastResync > 0:
			src.Trust.Vouched = s.Clock.Add(VouchFor)
		case src.Trust.Vouched != record.Never:
			src.Trust.Vouched = min(src.Trust.Vouched, s.Clock)
		}
	}
}

// trustIndex finds the sources of a view by name. It also lists the IPv4 sources without links, to which any address may belong. It is built
// at its first use.
type trustIndex struct {
	once         sync.Once
	byName       map[string]*Source // of both families
	withoutLinks []*Source          // from format level 10 on: IPv4 sources without links that may have more leases
	linkless     []*trust           // sources without links: any address may be theirs
	anyResynced  bool
}

func (v *View) trust() *trustIndex {
	t := &v.trusted
	t.once.Do(func() {
		t.byName = map[string]*Source{}
		for i := range v.sources {
			src := &v.sources[i]
			t.byName[src.Name] = src
			if src.Family != binding.IPv4 {
				continue
			}
			t.anyResynced = t.anyResynced || src.LastResync > 0
			if src.linkless && src.mayHaveMore() {
				t.withoutLinks = append(t.withoutLinks, src)
			}
			if src.linkless && (src.Trust.Vouched != 0 || src.Resyncing) { // not single leases that an operator has pushed
				t.linkless = append(t.linkless, &src.Trust)
			}
		}
	})
	return t
}

func (t *trustIndex) holds(source string, now binding.Time) bool {
	x := t.byName[source]
	return x != nil && x.Trust.holds(now)
}

// Stated4 reports whether any IPv4 source has completed a resync.
func (v *View) Stated4() bool { return v.trust().anyResynced }

// Vacancy returns the status of an IPv4 address, assuming that the address has no active lease.
// See store.View.Vacancy for details.
func (v *View) Vacancy(a netip.Addr, now binding.Time) binding.Vacancy {
	t := v.trust()
	var served, sure, pooled bool
	for id := range v.Links.Containing(a) {
		for _, server := range v.Links.Servers(id) {
			holds, in := t.holds(server.Source, now), slices.ContainsFunc(server.Pools, func(p netip.Prefix) bool { return p.Contains(a) })
			if holds && in {
				return binding.Free
			}
			served, sure, pooled = true, sure || holds, pooled || in
		}
	}
	anyAddressInDoubt := !t.anyResynced || slices.ContainsFunc(t.linkless, func(x *trust) bool { return !x.holds(now) })
	if pooled || served && !sure || anyAddressInDoubt {
		return binding.InDoubt
	}
	return binding.Unpooled
}

// AppendPools appends to dst the pools whose unleased addresses have the status binding.Free.
// See store.View.AppendPools for details.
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
	for id := range v.Links.All() {
		for _, server := range v.Links.Servers(id) {
			if of(server.Source) {
				dst = appendWithin(dst, id, server.Pools, v.Links.Prefixes(id))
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
