package policy

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// compareTimeout limits the time that the check of a policy change spends on counting the leases that requestors would no longer see.
const compareTimeout = 10 * time.Second

// Leases counts the cluster's leases by what a policy can say about them.
type Leases interface {
	// Losses compares two policies, and returns the relays that would get fewer of their leases under the new policy (next) than under the old one.
	Losses(old, next Rules) []Loss
	// Behind counts the leases that came through a relay address in the prefix, but only for the addresses for which the function "refused" returns true.
	Behind(prefix netip.Prefix, refused func(netip.Addr) bool) uint64
	// Hidden counts the leases that a requestor sees under the restriction old, but not under next. A nil restriction allows everything. own is
	// how many of these leases came through the requestor, or are on links that it has asked for. links lists the links of the hidden leases,
	// those with its own leases first.
	Hidden(who *adminv1.AnsweredRequestor, old, next *leasequery.Restriction) (all, own uint64, links []string)
}

// Rules is a policy as one node enforces it.
type Rules struct {
	config.Policy
	Requestors *leasequery.Policy
}

// Loss says how many of its leases a relay would stop getting after a change of the policy, in one address family.
type Loss struct {
	Relay     string
	Leases    uint64
	Rehearsal *adminv1.Rehearsal // the result of simulating the relay's query under the new policy
}

// usage collects what the requestors that are in use would lose by a change of the policy.
type usage struct {
	leases            func() Leases // returns the lease counts, or nil if counting takes too long
	mayMissRequestors bool          // true if the nodes may not remember all requestors in use
	until             time.Time     // when to stop counting leases

	shutOut, losing, notes []string
}

// rehearse adds to u.losing the relays that would get fewer leases under the new rules (next). It uses the stored leases, not recent queries, because many
// relays send queries only when they start.
func (u *usage) rehearse(old, next Rules) {
	if len(old.Relays) == 0 {
		return
	}
	if u.leases() == nil {
		u.notes = append(u.notes, "the leases were not counted, so relays may lose some")
		return
	}
	for _, l := range u.leases().Losses(old, next) {
		r := l.Rehearsal
		u.losing = append(u.losing, fmt.Sprintf("%s would lose %d of its %s: %s", l.Relay, l.Leases, diagnose.LeasesOfFamily(r.GetLeases(), r.GetIpv4()), diagnose.WhyMissing(r)))
	}
}

// mayMissRequestors reports whether the nodes' lists of answered requestors may be incomplete. That is the case if a node does not answer, or
// if a node began its list after the first version of the policy was stored.
func mayMissRequestors(d fsm.Document, files []*adminv1.PolicyFile) bool {
	all := versions(d)
	i := slices.IndexFunc(all, func(d fsm.Document) bool { return d.Version == 1 })
	return i < 0 || slices.ContainsFunc(files, func(f *adminv1.PolicyFile) bool {
		return f.GetAnsweredSinceMs() == 0 || f.GetAnsweredSinceMs() > int64(all[i].Time)
	})
}

// compare compares the rights of a node's requestors under its present and its next policy.
func (u *usage) compare(was, next *leasequery.Policy, changes []policydoc.Change, f *adminv1.PolicyFile) {
	requestors, named := slices.Clone(f.GetAnswered()), len(u.shutOut)
	for _, c := range f.GetConnected() {
		requestors = append(requestors, &adminv1.AnsweredRequestor{Address: c.GetAddress(), Names: c.GetNames(), Subscribed: c.GetSubscribed()})
	}
	noted := map[string]bool{}
	for _, r := range requestors {
		before, after := stanzaOf(was, r), stanzaOf(next, r)
		if before != nil && after != nil && r.GetIpv4() {
			u.compareGiaddrs(was, next, changes, r)
		}
		if before == nil || after != nil && before.SameRights(after) {
			continue
		}
		who := fmt.Sprintf("%s (%s)", r.GetAddress(), cmp.Or(strings.Join(r.GetNames(), " "), entryName(before, changes)))
		if after == nil || refusesMore(before, after, r) {
			u.shutOut = append(u.shutOut, who+" at "+f.GetNode())
		} else if !noted[who] {
			noted[who] = true
			u.noteLosses(who, before, after, r)
		}
	}
	if u.mayMissRequestors && len(u.shutOut) == named {
		u.compareByLeases(was, next, changes)
	}
}

// compareGiaddrs adds to u.shutOut the IPv4 addresses in a DHCPv4 requestor's policy entry that the change would refuse. All these addresses
// count as in use, because the requestor may use any of them as giaddr, to which its answers go.
func (u *usage) compareGiaddrs(was, next *leasequery.Policy, changes []policydoc.Change, r *adminv1.AnsweredRequestor) {
	from, _ := netip.ParseAddr(r.GetAddress()) // a node wrote it
	for _, c := range changes {
		if c.Added || !slices.ContainsFunc(c.Prefixes, func(p netip.Prefix) bool { return p.Contains(from) }) {
			continue
		}
		for _, p := range c.Prefixes {
			if a := p.Addr(); a.Is4() && shutsOut(was, next, a) {
				u.shutOut = append(u.shutOut, fmt.Sprintf("%s (%s), which may be a giaddr of %s", config.FormatPrefix(p), c.What, from))
			}
		}
	}
}

func shutsOut(was, next *leasequery.Policy, a netip.Addr) bool {
	_, before := was.Lookup(a)
	_, after := next.Lookup(a)
	return before && !after
}

// compareByLeases adds an address or prefix of a changed stanza to u.shutOut if two things are true: the new policy would refuse queries from that address,
// and stored leases came through a relay at that address.
func (u *usage) compareByLeases(was, next *leasequery.Policy, changes []policydoc.Change) {
	refused := func(a netip.Addr) bool { return shutsOut(was, next, a) }
	for _, c := range changes {
		for _, p := range c.Prefixes {
			if c.Added || c.Relay != "" || u.leases() == nil {
				break
			}
			if n := u.leases().Behind(p, refused); n > 0 {
				u.shutOut = append(u.shutOut, fmt.Sprintf("%s (%s), the relay of %s", config.FormatPrefix(p), c.What, binding.FormatCount(n, "lease", "leases")))
			} else if refused(p.Addr()) {
				u.notes = append(u.notes, "a node is away, or does not remember all of the past: "+c.What+" may be in use")
			}
		}
	}
}

// stanzaOf returns the stanza that applies to a requestor, or nil if the policy refuses it.
func stanzaOf(p *leasequery.Policy, r *adminv1.AnsweredRequestor) *leasequery.Requestor {
	stanza, known := p.LookupNames(r.GetNames())
	if !known {
		from, _ := netip.ParseAddr(r.GetAddress()) // a node wrote it
		stanza, _ = p.Lookup(from.WithZone(""))
	}
	return stanza
}

// entryName returns the name under which a stanza appears in the list of changes, such as "relay bng-7". The list must be sorted.
func entryName(r *leasequery.Requestor, changes []policydoc.Change) string {
	for _, what := range []string{"requestor " + nameOf(r), "relay " + nameOf(r)} {
		if _, found := slices.BinarySearchFunc(changes, what, func(c policydoc.Change, what string) int { return strings.Compare(c.What, what) }); found {
			return what
		}
	}
	return nameOf(r)
}

// refusesMore reports whether the new stanza (after) refuses a kind of query that the requestor r sends and that the old stanza (before) allows.
func refusesMore(before, after *leasequery.Requestor, r *adminv1.AnsweredRequestor) bool {
	seesIPv4 := func(s *leasequery.Requestor) bool { return s.Restricted == nil || s.Restricted.MatchesIPv4() }
	losesSubscription := r.GetSubscribed() && after.NoActive && !before.NoActive
	losesIPv4 := r.GetIpv4() && seesIPv4(before) && !seesIPv4(after)
	return losesSubscription || losesIPv4 ||
		slices.ContainsFunc(r.GetQueryTypes(), func(t uint32) bool { return before.Allows(dhcpv6.QueryType(t)) && !after.Allows(dhcpv6.QueryType(t)) })
}

// noteLosses records what a requestor would stop seeing when its stanza changes, although the new stanza still allows its queries. A loss of the
// requestor's own leases is added to u.losing. All other losses are added to u.notes.
func (u *usage) noteLosses(who string, before, after *leasequery.Requestor, r *adminv1.AnsweredRequestor) {
	note := func(format string, args ...any) {
		u.notes = append(u.notes, who+" will no longer "+fmt.Sprintf(format, args...))
	}
	if r.GetIpv4() {
		for _, code := range addedElements(before.SensitiveIPv4, after.SensitiveIPv4) {
			note("get DHCPv4 option %d", code)
		}
	} else {
		for _, code := range addedElements(before.Sensitive, after.Sensitive) {
			note("get option %d", code)
		}
		if before.RelayData == leasequery.RelayDataAlways && after.RelayData != before.RelayData {
			note("get relay data unless it asks for it")
		}
	}
	switch {
	case reflect.DeepEqual(before.Restricted, after.Restricted):
	case after.Restricted == nil:
		note("be restricted: it sees all leases")
	case time.Now().After(u.until) || u.leases() == nil:
		note("see leases outside its new restriction; they were not counted")
	default:
		if all, own, links := u.leases().Hidden(r, before.Restricted, after.Restricted); own > 0 {
			u.losing = append(u.losing, fmt.Sprintf("%s would no longer see %s, %d of them its own, on %s", who, binding.FormatCount(all, "lease", "leases"), own,
				strings.Join(policydoc.Shorten(links, 5), ", ")))
		} else if all > 0 {
			note("see %s, on %s", binding.FormatCount(all, "lease", "leases"), strings.Join(policydoc.Shorten(links, 5), ", "))
		}
	}
}

// addedElements returns the elements of after that are not in before.
func addedElements[T comparable](before, after []T) []T {
	return slices.DeleteFunc(slices.Clone(after), func(x T) bool { return slices.Contains(before, x) })
}
