package relays

import (
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// sharingTime is how many milliseconds a lease may need to get from one server of a pair to the other.
const sharingTime = 15_000

// unsharedCount counts the leases that only one server of a pair has.
type unsharedCount struct {
	holders []*[256]*holderCount // the count for each server, indexed by a lease's Source and then by its Generation
	found   []*adminv1.UnsharedLeases
	hasAny  bool // whether any lease is at only one server; this includes leases that are too new to be counted
}

// holderCount counts the leases that one server has and its partner does not have. UnsharedLeases is nil if the server has no partner, or if both servers
// use one lease database.
type holderCount struct {
	*adminv1.UnsharedLeases
	lastLink binding.LinkID
}

// count counts an active lease for which the store knows only one server.
func (u *unsharedCount) count(view *store.View, c *census, client *binding.Client, e *binding.Entry) {
	for len(u.holders) <= int(e.Source) {
		u.holders = append(u.holders, new([256]*holderCount))
	}
	h := u.holders[e.Source][e.Generation]
	if h == nil {
		h = &holderCount{UnsharedLeases: u.find(view, e)}
		u.holders[e.Source][e.Generation] = h
	}
	if h.UnsharedLeases == nil {
		return
	}
	u.hasAny = true
	if int64(e.Changed)+sharingTime > h.CompleteMs || binding.Remaining(e.Valid, e.LastTransaction, view.Clock()+sharingTime) == 0 {
		return
	}
	// Do not count a lease that another server has ended. Kea's sync deletes no leases, so this server still has a copy. That copy does no harm, and it
	// will run out.
	if view.IsEndedElsewhere(client.DUID, e) {
		return
	}
	id := client.Link
	if h.Leases++; h.lastLink != id && len(h.Links) < maxListed && !slices.Contains(h.Links, c.nameOfLink(id)) {
		h.Links = append(h.Links, c.nameOfLink(id))
	}
	h.lastLink = id
}

// find returns the count for the server that has the lease e, and creates the count if needed. It returns nil if that server is not known to have a
// partner with a separate copy of the leases.
func (u *unsharedCount) find(view *store.View, e *binding.Entry) *adminv1.UnsharedLeases {
	source, agent := view.SourceName(e.Source), view.AgentOf(e)
	if i := slices.IndexFunc(u.found, func(x *adminv1.UnsharedLeases) bool { return x.Source == source && x.Agent == agent }); i >= 0 {
		return u.found[i]
	}
	status, _ := view.Proofs(source)
	own := slices.IndexFunc(status.Agents, func(a proof.Agent) bool { return a.Agent == agent })
	if own < 0 || status.Agents[own].Partner == proof.None || status.Agents[own].Database != 0 {
		return nil
	}
	x := &adminv1.UnsharedLeases{Source: source, Agent: agent, Polled: true}
	for i, a := range status.Agents {
		if i != own && a.Maintenance == 0 {
			x.CompleteMs, x.Polled = min(cmp.Or(x.CompleteMs, int64(view.Clock())), max(int64(a.Complete), 1)), x.Polled && a.Polls
		}
	}
	u.found = append(u.found, x)
	return x
}

func (u *unsharedCount) list() []*adminv1.UnsharedLeases {
	return slices.DeleteFunc(slices.Clone(u.found), func(x *adminv1.UnsharedLeases) bool { return x.Leases == 0 })
}
