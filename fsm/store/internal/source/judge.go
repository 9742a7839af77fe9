package source

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/internal/proof"
)

// In DHCPv4 leasequery, the answer "no lease" cuts a customer off. So before this answer, every agent whose server may have the lease must make a look: it must
// check its server for changes. Each look must begin after the query arrived. This file decides whether a set of looks is enough.

// mayHaveMore reports whether a source in a view may have leases that the cluster lacks. Single leases that an operator has pushed do not count.
func (src *Source) mayHaveMore() bool {
	return src.Proof.resynced || len(src.Proof.agents) > 0 || src.Family == binding.IPv4 && !src.linkless
}

// provable reports whether looks can prove that the cluster has all leases of the source. It returns false in three cases: no resync has ended yet;
// the server may have lost leases; or the source has neither an agent nor a complete list that a command has pushed.
func (src *Source) provable(now binding.Time) bool {
	mayHaveLost := now < src.Trust.LostUntil || now < src.Proof.suspicion.until
	return src.LastResync > 0 && !mayHaveLost && (src.Proof.Pushed || len(src.Proof.agents) > 0)
}

func (src *Source) doubt() proof.Doubt { return proof.Doubt{Source: src.Name, Is: true} }

// proven reports whether the looks prove that the cluster has every lease for the key k from the agent's server. Another agent's look can count too,
// if its server has the same pools. The function covers checks the pools.
func (src *Source) proven(looks []proof.Look, a *Agent, k proof.Key, now binding.Time, covers func(other *Agent) bool) bool {
	if a.untracked.until > now || src.Proof.partnerReturns(looks) {
		return false
	}
	answered, all, apart := false, true, false
	for i := range looks { // two servers may have one name by mistake
		if l := &looks[i]; l.Agent == a.Agent {
			answered, all, apart = true, all && l.Proves(k) && !src.Proof.lacksPartner(l.Partner), apart || l.Partner == proof.Apart
		}
	}
	if answered && all {
		return true
	}
	for i := range looks {
		if l := &looks[i]; !apart && l.Agent != a.Agent && a.coveredBy(l.Partner, l.Database) && l.Proves(k) {
			if other := src.Proof.agent(l.Agent); other != nil && covers(other) {
				return true
			}
		}
	}
	return false
}

// provenByAll reports whether the looks prove the key k for every server of the source.
func (v *View) provenByAll(s *proof.Set, src *Source, k proof.Key, now binding.Time) bool {
	if !src.provable(now) {
		return false
	}
	for i := range src.Proof.agents {
		a := &src.Proof.agents[i]
		covers := func(other *Agent) bool { return v.hasPoolsOf(src, other, a) }
		if src.Proof.awaited(a) && !src.proven(s.Looks[src.Name], a, k, now, covers) {
			return false
		}
	}
	return true
}

// appendServers appends the servers that have the address in a pool, and returns true. If there are none, it appends those that have it in a subnet,
// and returns false. dst must be empty.
func (v *View) appendServers(dst []link.Server, a netip.Addr) (servers []link.Server, pooled bool) {
	for id := range v.Links.Containing(a) {
		for _, server := range v.Links.Servers(id) {
			in := slices.ContainsFunc(server.Pools, func(p netip.Prefix) bool { return p.Contains(a) })
			if in && !pooled {
				dst, pooled = dst[:0], true
			}
			if in == pooled {
				dst = append(dst, server)
			}
		}
	}
	return dst, pooled
}

// JudgeAddress returns the status of an IPv4 address that has no lease in force.
// See store.View.JudgeAddress for details.
func (v *View) JudgeAddress(s *proof.Set, a netip.Addr, holder uint16, now binding.Time) (binding.Vacancy, proof.Doubt) {
	if !v.trust().anyResynced || v.Index < s.Index {
		return binding.InDoubt, proof.Doubt{Is: true}
	}
	if number := v.contests.ofAddress(a, v.contestCounts(s, now)); number != 0 {
		return binding.InDoubt, v.sources[number-1].doubt()
	}
	var room [4]link.Server
	octets := a.As4()
	k := proof.Key{Kind: proof.Address, Value: octets[:]}
	servers, pooled := v.appendServers(room[:0], a)
	for _, server := range servers {
		src := v.sourceNamed(server.Source)
		if src.retiring || !src.provesServers(s.Looks[src.Name], servers, k, now) { // without a retired link, others might have to prove it
			return binding.InDoubt, src.doubt()
		}
		if src.Number == holder {
			holder = 0
		}
	}
	if holder != 0 {
		if src := &v.sources[holder-1]; src.mayHaveMore() && !v.provenByAll(s, src, k, now) {
			return binding.InDoubt, src.doubt()
		}
	}
	for _, src := range v.trust().withoutLinks {
		if slices.ContainsFunc(s.Looks[src.Name], func(l proof.Look) bool { return l.Fresh && !l.Proves(k) && l.LeftOut[0].Bits() > 0 }) {
			return binding.InDoubt, src.doubt()
		}
	}
	if len(servers) == 0 {
		if doubt := v.doubtOfAny(s, k, now); doubt.Is {
			return binding.InDoubt, doubt
		}
	}
	if pooled {
		return binding.Free, proof.Doubt{}
	}
	return binding.Unpooled, proof.Doubt{}
}

// provesServers reports whether the looks prove the key k for each of the given servers that belongs to this source.
func (src *Source) provesServers(looks []proof.Look, servers []link.Server, k proof.Key, now binding.Time) bool {
	serves := func(a *Agent) bool {
		return !a.linked || slices.ContainsFunc(servers, func(x link.Server) bool {
			return x.Source == src.Name && (x.Agent == a.Agent || x.Agent == "" || src.Proof.agent(x.Agent) == nil)
		})
	}
	for i := range src.Proof.agents {
		a := &src.Proof.agents[i]
		counts := a.linked && !a.InMaintenance() || src.Proof.awaited(a)
		if counts && serves(a) && !src.proven(looks, a, k, now, serves) {
			return false
		}
	}
	return src.provable(now)
}

// JudgeClients returns a doubt if the view may lack IPv4 leases with the key k, which is not an address.
// See store.View.JudgeClients for details.
func (v *View) JudgeClients(s *proof.Set, k proof.Key, matches func(duid []byte, e *binding.Entry) bool, now binding.Time) proof.Doubt {
	if !v.trust().anyResynced || v.Index < s.Index {
		return proof.Doubt{Is: true}
	}
	if doubt := v.doubtOfAny(s, k, now); doubt.Is {
		return doubt
	}
	if number := v.contests.matching(matches, v.contestCounts(s, now)); number != 0 {
		return v.sources[number-1].doubt()
	}
	return proof.Doubt{}
}

// doubtOfAny returns the doubt about the first IPv4 source that may have an unreported lease for k. If there is none, it returns the zero Doubt.
func (v *View) doubtOfAny(s *proof.Set, k proof.Key, now binding.Time) proof.Doubt {
	for i := range v.sources {
		if src := &v.sources[i]; src.Family == binding.IPv4 && src.mayHaveMore() && !v.provenByAll(s, src, k, now) {
			return src.doubt()
		}
	}
	return proof.Doubt{}
}

// HasSeveralSources reports whether an IPv4 address is in pools of more than one source.
func (v *View) HasSeveralSources(a netip.Addr) bool {
	var room [4]link.Server
	servers, pooled := v.appendServers(room[:0], a)
	return pooled && slices.ContainsFunc(servers, func(x link.Server) bool { return x.Source != servers[0].Source })
}

// MayLease reports whether a source's server may have a lease of an IPv4 address, so that its agents must look.
// See store.View.MayLease for details.
func (v *View) MayLease(source string, a netip.Addr) bool {
	known := false
	for id := range v.Links.Containing(a) {
		if known = true; slices.ContainsFunc(v.Links.Servers(id), func(x link.Server) bool { return x.Source == source }) {
			return true
		}
	}
	src := v.sourceNamed(source)
	return !known || src == nil || src.linkless
}
