package relays

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// freshLeases is how many of a link's newest leases must lack relay data before the link is reported. One such lease is not enough, because single clients
// may reach the DHCP server without a relay.
const freshLeases = 3

// relayDataAges holds the times that show whether the newest leases of a link have relay data.
type relayDataAges struct {
	newestWith    binding.Time
	newestWithout [freshLeases]binding.Time // the transaction times of the newest leases without relay data, ascending
	source        uint16                    // the source of the newest lease without relay data
	lacksPrefixes bool                      // whether some delegated prefix has no relay data
}

func (a *relayDataAges) noteWithout(e *binding.Entry) {
	a.lacksPrefixes = a.lacksPrefixes || e.Kind == binding.PD
	if e.LastTransaction > a.newestWithout[freshLeases-1] {
		a.source = e.Source
	}
	if e.LastTransaction > a.newestWithout[0] {
		a.newestWithout[0] = e.LastTransaction
		slices.Sort(a.newestWithout[:])
	}
}

func (on *linkCount) freshLeasesLackRelayData() bool {
	return on.withoutRelayData == on.leases || on.newestWithout[0] > on.newestWith
}

// findLinksWithoutRelayData returns the links whose newest leases have no relay data, although a relay on the link needs that data.
func (j *joinedRelays) findLinksWithoutRelayData() (out []*adminv1.LinkWithoutRelayData) {
	if j.census == nil {
		return nil
	}
	anyWithoutLeases := slices.IndexFunc(j.roster.relays, func(r config.Relay) bool {
		return j.hasUnusedRelayID(&r) && slices.ContainsFunc(r.Prefixes(), func(p netip.Prefix) bool { return p.Addr().Is6() || p.Addr().IsLoopback() })
	})
	for _, c := range []*census{j.census, j.census.ipv4} {
		for id, on := range c.links {
			if !on.freshLeasesLackRelayData() {
				continue
			}
			source, relay := c.sourceNames[on.source], j.roster.relayOn(c.table.Prefixes(id))
			var isNeeded bool
			// Many DHCPv4 relays send no option 82, and ask by address. So relay data is needed only by a relay that has a relay-id in the policy.
			if c.isIPv4 {
				isNeeded = slices.ContainsFunc(c.index().onLink[id], func(path int) bool { return j.roster.owners[c.index().relayID[path]] != "" })
				if relay != nil && !j.hasUnusedRelayID(relay) {
					relay = nil
				}
			} else {
				isNeeded = on.withoutRelayData < on.leases || len(c.table.Relays(id)) > 0
				if relay == nil && anyWithoutLeases >= 0 {
					relay = &j.roster.relays[anyWithoutLeases]
				}
				// A link may have no relay at all, such as the DHCP server's own LAN. Treat the link as such a LAN if none of its delegated prefixes lacks
				// relay data, and the source has other leases with relay data.
				if mayBeLocal := !on.lacksPrefixes && c.withoutRelayData[source] < c.sources[source]; mayBeLocal {
					relay = nil
				}
			}
			if isNeeded || relay != nil {
				out = append(out, &adminv1.LinkWithoutRelayData{Prefix: c.nameOfLink(id), Leases: on.leases, WithoutRelayData: on.withoutRelayData,
					Source: source, Relay: cmp.Or(relay, &config.Relay{}).Name})
			}
		}
	}
	slices.SortFunc(out, func(a, b *adminv1.LinkWithoutRelayData) int {
		return cmp.Or(cmp.Compare(b.GetWithoutRelayData(), a.GetWithoutRelayData()), cmp.Compare(a.GetPrefix(), b.GetPrefix()))
	})
	return firstN(out, maxListed)
}

// hasUnusedRelayID reports whether the policy gives a relay a relay-id that no lease has.
func (j *joinedRelays) hasUnusedRelayID(r *config.Relay) bool {
	id := string(r.RelayIDBytes())
	return id != "" && len(j.census.byRelayID[id])+len(j.census.ipv4.byRelayID[id]) == 0
}

// relayOn returns a relay of the policy that has an address on the link, or nil. It ignores whole prefixes in the policy, because a prefix does not show
// where a relay is.
func (r *roster) relayOn(link []netip.Prefix) *config.Relay {
	for _, prefix := range link {
		for inside, relay := range r.byAddress.Subnets(prefix) {
			if inside.IsSingleIP() {
				return relay
			}
		}
	}
	return nil
}
