package relays

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/policy"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// policyJudge implements policy.Leases.
type policyJudge struct {
	*census
	answersIPv4 bool
}

// Leases returns the lease counts that package policy needs to check the effects of a policy change. It returns nil in three cases: the node has not caught
// up with the log, the node cannot count all leases, or ctx ends.
func (s *Service) Leases(ctx context.Context) policy.Leases {
	if _, caughtUp := s.config.Node.Fresh(); !caughtUp {
		return nil
	}
	view := s.config.Node.StaleView()
	defer view.Release()
	if c := s.counter.getAtOnce(ctx, view); c != nil && !c.isFull() {
		return policyJudge{c, s.config.IPv4}
	}
	return nil
}

// Losses implements policy.Leases. The old policy decides which leases belong to a relay. The relay's entry in the new policy (next) decides which query
// the relay is assumed to send. If the new policy has no entry with the relay's name, the old entry is used.
func (c policyJudge) Losses(old, next policy.Rules) (out []policy.Loss) {
	join := func(r policy.Rules) *joinedRelays {
		return joinRelays(newRoster(r.Policy, r.Requestors, c.answersIPv4), queryRecords{}, c.census, time.Now())
	}
	before, after, entries := join(old), join(next), map[string]*config.Relay{}
	for i := range next.Relays {
		entries[next.Relays[i].Name] = &next.Relays[i]
	}
	compare := func(entry, nextEntry *config.Relay) (found []policy.Loss) {
		was, will := before.rehearsedRelay(entry), configuredRelay(nextEntry)
		will.families = was.families
		after.rehearse(will)
		for _, r := range will.Rehearsals {
			family := &adminv1.RelayQuery{Ipv4: r.GetIpv4()}
			if lost := c.ofFamily(r.GetIpv4()).countLost(was.familyOf(family), will.familyOf(family)); lost > 0 {
				found = append(found, policy.Loss{Relay: was.Name, Leases: lost, Rehearsal: r})
			}
		}
		return found
	}
	for i := range old.Relays {
		entry := &old.Relays[i]
		nextEntry := cmp.Or(entries[entry.Name], entry)
		delete(entries, entry.Name)
		found := compare(entry, nextEntry)
		if len(found) == 0 && c.losesNeededAddress(entry, nextEntry) {
			found = compare(entry, entry)
		}
		out = append(out, found...)
	}
	for i := range next.Relays {
		// Also check the entries with new names. Under the old policy, such a relay may have been part of a group, or may have had another name.
		if entry := &next.Relays[i]; entries[entry.Name] != nil {
			out = append(out, compare(entry, entry)...)
		}
	}
	return out
}

// countLost counts the leases that a relay gets in the rehearsal under the old policy (was), but not in the one under the new policy (will).
func (c *census) countLost(was, will *family) (leases uint64) {
	for _, p := range was.parts(c) {
		_, lacked := was.missingParts[p]
		if _, lacks := will.missingParts[p]; lacks && !lacked {
			leases += c.leasesIn(p)
		}
	}
	return leases
}

// losesNeededAddress compares a relay's old policy entry with its new entry (next). It reports whether the new entry drops an IPv6 address that appears in
// leases, or drops all of the relay's IPv4 addresses.
func (c *census) losesNeededAddress(entry, next *config.Relay) bool {
	isIPv4 := func(p netip.Prefix) bool { return p.Addr().Is4() }
	return slices.ContainsFunc(entry.Prefixes(), func(p netip.Prefix) bool {
		if isIPv4(p) {
			return !slices.ContainsFunc(next.Prefixes(), isIPv4)
		}
		return !slices.Contains(next.Prefixes(), p) && len(c.addressesIn(p)) > 0
	})
}

// Behind implements policy.Leases. DHCPv4 servers do not store a relay's address with a lease. So for an IPv4 address, Behind counts all leases on the
// link that this address selects.
func (c *census) Behind(prefix netip.Prefix, refused func(netip.Addr) bool) (leases uint64) {
	if a := prefix.Addr(); a.Is4() && refused(a) {
		for _, id := range c.ipv4.selectedLinks(a) {
			leases += cmp.Or(c.ipv4.links[id], &linkCount{}).leases
		}
		return leases
	}
	var paths []int
	for _, s := range c.addressesIn(prefix) {
		if refused(s.address) {
			paths = append(paths, s.path)
		}
	}
	slices.Sort(paths)
	return c.leasesOn(slices.Compact(paths))
}

// Hidden implements policy.Leases.
func (c *census) Hidden(who *adminv1.AnsweredRequestor, old, next *leasequery.Restriction) (all, own uint64, links []string) {
	c = c.ofFamily(who.GetIpv4())
	from, _ := netip.ParseAddr(who.GetAddress()) // the error is ignored, because a node has formatted this address
	sightOf := func(r *leasequery.Restriction) func(part) bool {
		judge, _ := bulk.Rehearse(leasequery.Rehearsal{Requestor: &leasequery.Requestor{Restricted: r}, From: from, Type: dhcpv6.QueryByAddress}, c.isIPv4)
		return func(p part) (isPermitted bool) {
			if judge != nil {
				_, isPermitted = c.judge(judge, p)
			}
			return isPermitted
		}
	}
	saw, sees := sightOf(old), sightOf(next)
	cameThrough, asked := sightOf(&leasequery.Restriction{Addresses: []netip.Addr{from}, RelayIDs: [][]byte{who.GetRelayId()}}), map[binding.LinkID]bool{}
	for _, b := range append(slices.Clip(who.GetLinks()), from.AsSlice()) {
		if a, ok := netip.AddrFromSlice(b); ok {
			for _, id := range c.selectedLinks(a) {
				asked[id] = true
			}
		}
	}
	hasOwn := map[binding.LinkID]bool{}
	count := func(p part) {
		if leases := c.leasesIn(p); leases > 0 && saw(p) && !sees(p) {
			isOwn := asked[p.link] || cameThrough(p)
			if all, hasOwn[p.link] = all+leases, hasOwn[p.link] || isOwn; isOwn {
				own += leases
			}
		}
	}
	for id := range c.links {
		count(part{id, noPath})
	}
	for i := range c.paths {
		count(part{c.paths[i].link, i})
	}
	names := map[bool][]string{}
	for id, is := range hasOwn {
		names[is] = append(names[is], c.nameOfLink(id))
	}
	slices.Sort(names[true])
	slices.Sort(names[false])
	return all, own, append(names[true], names[false]...)
}
