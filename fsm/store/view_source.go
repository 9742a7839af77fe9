package store

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/internal/proof"
)

// What a view knows of the sources. Package source has the reasoning.

var _ proof.Judge = (*View)(nil)

func (v *View) facts() rules.FactsView {
	return rules.FactsView{Table: &v.table, Sources: &v.sources, Withheld: &v.withheld}
}

// AgentOf returns the name of the agent whose server has the active binding e. It returns "" if the binding belongs to no single agent, or if the server
// has lost the binding.
func (v *View) AgentOf(e *binding.Entry) string {
	servers := v.sources.Servers()
	if origin := servers.Of(e.Source, e.Generation); !origin.IsLost {
		return origin.Server.Agent
	}
	return ""
}

// IsEndedElsewhere reports whether some server has ended the lease e, although e is active in the store. For example, a server that was down when the
// client released the lease still has its old copy.
func (v *View) IsEndedElsewhere(duid []byte, e *binding.Entry) bool {
	return v.facts().WasEnded(binding.Key{Prefix: e.Prefix, Delegated: e.Kind == binding.PD}, duid)
}

// Grace returns how long an overdue lease is kept.
func (v *View) Grace() time.Duration { return time.Duration(v.sources.Grace) * time.Millisecond }

// Proofs returns what the agents have proved about a source: up to which time the cluster has all leases of that source. ok is false for an unknown source.
func (v *View) Proofs(name string) (status proof.Status, ok bool) {
	return v.sources.Completeness(name, func(a netip.Addr) bool {
		_, _, leased := v.FindAddress(a)
		return leased
	})
}

// Completeness is like Proofs, but also lists the source's IPv4 leases for which queries get no answer. Completeness may have to read thousands of leases.
func (v *View) Completeness(name string) (status proof.Status, ok bool) {
	status, ok = v.Proofs(name)
	v.facts().AddToStatus(name, &status)
	return status, ok
}

// IsWatched reports whether an agent is watching each IPv6 source that should have an agent. If so, Unwatched returns "" for all links.
func (v *View) IsWatched(now binding.Time) bool { return v.sources.IsWatched(now) }

// Unwatched returns the name of an IPv6 source whose leases on the given links may be missing from the view. Such a source should have an agent, but no
// agent is watching its servers. The result is "" if there is no such source. A nil list of links means all links. For a link that the view does not know,
// pass an empty list that is not nil. Unwatched then considers only the sources that define no links.
func (v *View) Unwatched(links []binding.LinkID, now binding.Time) string {
	return v.sources.Unwatched(links, now)
}

// JudgeAddress returns the status of an IPv4 address that has no lease in force: see proof.Judge. These must prove it:
//
//	the address is in a pool      the agents that have it in a pool; then it is Free
//	it is only in a subnet        the agents that have the subnet, because it may be reserved for a client; then it is Unpooled
//	it is in no subnet            all sources, because any server may have got a new subnet; then it is Unpooled
//
// In each case the source whose lease of the address has run out must prove it, too.
func (v *View) JudgeAddress(s *proof.Set, a netip.Addr, holder uint16, now binding.Time) (binding.Vacancy, proof.Doubt) {
	if doubt := v.facts().DoubtOfAddress(s, a, now); doubt.Is {
		return binding.InDoubt, doubt
	}
	return v.sources.JudgeAddress(s, a, holder, now)
}

// JudgeClients returns whether the view has all IPv4 leases with a key that is no address: see proof.Judge. Any server may have the client,
// so all sources must prove it.
func (v *View) JudgeClients(s *proof.Set, k proof.Key, matches func(duid []byte, e *binding.Entry) bool, now binding.Time) proof.Doubt {
	if doubt := v.sources.JudgeClients(s, k, matches, now); doubt.Is {
		return doubt
	}
	return v.facts().DoubtOfClients(s, matches, now)
}

// HasSeveralSources reports whether an IPv4 address is in pools of more than one source.
func (v *View) HasSeveralSources(a netip.Addr) bool { return v.sources.HasSeveralSources(a) }

// MayLease reports whether a source's server may have a lease of an IPv4 address, so that its agents must look. An address in no known subnet
// may be in a new subnet of any server.
func (v *View) MayLease(source string, a netip.Addr) bool { return v.sources.MayLease(source, a) }

// AppendPools appends the IPv4 pools of all sources to dst. It implements a method of proof.Judge.
func (v *View) AppendPools(dst []binding.Pool) []binding.Pool {
	return v.sources.AppendPools(dst)
}

// Stating reports whether the source's session with this epoch has a resync in progress. It ignores a resync that began longer ago than the duration
// "within", because some resyncs never end.
func (v *View) Stating(name string, epoch uint64, within time.Duration) bool {
	return v.sources.Stating(name, epoch, within)
}

// HasBegun reports whether the source's session with this epoch has begun a resync.
func (v *View) HasBegun(name string, epoch uint64) bool { return v.sources.HasBegun(name, epoch) }

// ResyncMemory returns the Memory of the newest resync of the source's session with this epoch, if that has ended; else 0.
func (v *View) ResyncMemory(name string, epoch uint64) uint64 {
	return v.sources.ResyncMemory(name, epoch)
}

// AgentOfSession returns the name under which the source's session with this epoch has begun a resync; "" if it has begun none.
func (v *View) AgentOfSession(name string, epoch uint64) string {
	return v.sources.AgentOfSession(name, epoch)
}

// Agents returns the agent name of each resync that the store remembers for the source. It skips resyncs with Statement.All. It also skips the resyncs of
// agents that the source has forgotten, or whose servers are in maintenance. The list may contain duplicates.
func (v *View) Agents(name string) (agents []string) { return v.sources.Agents(name) }

// Awaited returns what Store.Await has set. since is 0 if no source is awaited.
func (v *View) Awaited() (since binding.Time, sources []uint16) { return v.sources.Awaited() }

// AwaitsIPv6Since returns since when a source of IPv6 leases is awaited; 0 if none is.
func (v *View) AwaitsIPv6Since() binding.Time { return v.sources.AwaitsIPv6Since() }
