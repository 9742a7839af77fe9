package store

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/internal/proof"
)

// In DHCPv4 leasequery the answer "no lease" cuts a customer off. So it needs a look that began after the query came, by every agent whose
// server may have the lease. This file decides whether a set of looks is enough, from format level 10 on.

var _ proof.Judge = (*View)(nil)

// TakesProofs reports whether the format level is 10 or higher.
func (v *View) TakesProofs() bool { return v.proves }

// counts reports whether a source in a view may have leases that the cluster lacks. Single leases that an operator has pushed do not count.
func (src *source) counts() bool {
	return src.proof.resynced || len(src.proof.agents) > 0 || src.family == binding.IPv4 && !src.linkless
}

// provable reports whether looks can prove anything about the source. They cannot after an import by a command, because nobody looks, and
// while a sweep looks for evidence of a loss.
func (src *source) provable(now binding.Time) bool {
	return src.lastResync > 0 && src.trust.lostUntil <= now && src.proof.suspicion.until <= now && (src.proof.pushed || len(src.proof.agents) > 0)
}

func (src *source) doubt() proof.Doubt { return proof.Doubt{Source: src.name, Is: true} }

// proven reports whether the looks prove that the cluster has the leases with the key that the server of agent a has. covers reports whether
// the server of another agent has the same pools.
func (src *source) proven(looks []proof.Look, a *agent, k proof.Key, now binding.Time, covers func(other *agent) bool) bool {
	if a.untracked.until > now || src.proof.partnerReturns(looks) {
		return false
	}
	answered, all, apart := false, true, false
	for i := range looks { // two servers may have one name by mistake
		if l := &looks[i]; l.Agent == a.Agent {
			answered, all, apart = true, all && l.Proves(k) && !src.proof.lacksPartner(l.Partner), apart || l.Partner == proof.Apart
		}
	}
	if answered && all {
		return true
	}
	for i := range looks {
		if l := &looks[i]; !apart && l.Agent != a.Agent && a.coveredBy(l.Partner, l.Database) && l.Proves(k) {
			if other := src.proof.agent(l.Agent); other != nil && covers(other) {
				return true
			}
		}
	}
	return false
}

// provenByAll is proven for all agents of a source, and for all their pools.
func (v *View) provenByAll(s *proof.Set, src *source, k proof.Key, now binding.Time) bool {
	if !src.provable(now) {
		return false
	}
	for i := range src.proof.agents {
		a := &src.proof.agents[i]
		covers := func(other *agent) bool { return v.hasPoolsOf(src, other, a) }
		if src.proof.awaited(a) && !src.proven(s.Looks[src.name], a, k, now, covers) {
			return false
		}
	}
	return true
}

// appendServers appends the servers that may lease an address: those that have it in a pool or, if there are none, in a subnet.
func (v *View) appendServers(dst []link.Server, a netip.Addr) (servers []link.Server, pooled bool) {
	for id := range v.links.Containing(a) {
		for _, server := range v.links.Servers(id) {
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

// JudgeAddress returns the status of an IPv4 address that has no lease in force: see proof.Judge. These must prove it:
//
//	the address is in a pool      the agents that have it in a pool; then it is Free
//	it is only in a subnet        the agents that have the subnet, because it may be reserved for a client; then it is Unpooled
//	it is in no subnet            all sources, because any server may have got a new subnet; then it is Unpooled
//
// In each case the source whose lease of the address has run out must prove it, too.
func (v *View) JudgeAddress(s *proof.Set, a netip.Addr, holder uint16, now binding.Time) (binding.Vacancy, proof.Doubt) {
	if !v.Stated4() || v.index < s.Index {
		return binding.InDoubt, proof.Doubt{Is: true}
	}
	if number := v.contests.ofAddress(a, v.contestCounts(s, now)); number != 0 {
		return binding.InDoubt, v.resyncs[number-1].doubt()
	}
	var room [4]link.Server
	octets := a.As4()
	k := proof.Key{Kind: proof.Address, Value: octets[:]}
	servers, pooled := v.appendServers(room[:0], a)
	for _, server := range servers {
		src := v.sourceNamed(server.Source)
		if src.retiring || !src.provesServers(s.Looks[src.name], servers, k, now) { // without a retired link, others might have to prove it
			return binding.InDoubt, src.doubt()
		}
		if src.number == holder {
			holder = 0
		}
	}
	if holder != 0 {
		if src := &v.resyncs[holder-1]; src.counts() && !v.provenByAll(s, src, k, now) {
			return binding.InDoubt, src.doubt()
		}
	}
	for _, src := range v.trust().withoutLinks {
		if slices.ContainsFunc(s.Looks[src.name], func(l proof.Look) bool { return l.Fresh && !l.Proves(k) && l.LeftOut[0].Bits() > 0 }) {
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

// provesServers reports whether the source's agents prove the key, as far as their servers are among those that may lease its address.
func (src *source) provesServers(looks []proof.Look, servers []link.Server, k proof.Key, now binding.Time) bool {
	serves := func(a *agent) bool {
		return !a.linked || slices.ContainsFunc(servers, func(x link.Server) bool {
			return x.Source == src.name && (x.Agent == a.Agent || x.Agent == "" || src.proof.agent(x.Agent) == nil)
		})
	}
	for i := range src.proof.agents {
		if a := &src.proof.agents[i]; (a.linked && !a.inMaintenance() || src.proof.awaited(a)) && serves(a) && !src.proven(looks, a, k, now, serves) {
			return false
		}
	}
	return src.provable(now)
}

// JudgeClients returns whether the view has all IPv4 leases with a key that is no address: see proof.Judge. Any server may have the client,
// so all sources must prove it.
func (v *View) JudgeClients(s *proof.Set, k proof.Key, matches func(duid []byte, e *binding.Entry) bool, now binding.Time) proof.Doubt {
	if !v.Stated4() || v.index < s.Index {
		return proof.Doubt{Is: true}
	}
	if doubt := v.doubtOfAny(s, k, now); doubt.Is {
		return doubt
	}
	if number := v.contests.matching(matches, v.contestCounts(s, now)); number != 0 {
		return v.resyncs[number-1].doubt()
	}
	return proof.Doubt{}
}

// doubtOfAny returns the first IPv4 source that does not prove the key.
func (v *View) doubtOfAny(s *proof.Set, k proof.Key, now binding.Time) proof.Doubt {
	for i := range v.resyncs {
		if src := &v.resyncs[i]; src.family == binding.IPv4 && src.counts() && !v.provenByAll(s, src, k, now) {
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

// MayLease reports whether a source's server may have a lease of an IPv4 address, so that its agents must look. An address in no known subnet
// may be in a new subnet of any server.
func (v *View) MayLease(source string, a netip.Addr) bool {
	known := false
	for id := range v.links.Containing(a) {
		if known = true; slices.ContainsFunc(v.links.Servers(id), func(x link.Server) bool { return x.Source == source }) {
			return true
		}
	}
	src := v.sourceNamed(source)
	return !known || src == nil || src.linkless
}
