package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// minWithoutRelayData is the minimum number of leases without relay data that causes a warning. Only leases on links with a relay count. Fewer
// can be normal, because some clients on such a link may reach the DHCP server directly.
const minWithoutRelayData = 10

// StoreRelayData says how leases get relay data.
const StoreRelayData = `For leases from feed push, add the member "relays" to each line (docs/ingest.md). A DHCP server must store relay data: ` +
	`Kea with "store-extended-info": true, ISC dhcpd with the block "on commit". Each of its leases gets the data when its client renews.`

func countRules() []Rule {
	return []Rule{{
		ID: LeasesNoRelayData, About: Cluster, Severity: Warning, Alert: time.Hour, Find: leasesWithoutRelayData,
		Means:  "The newest leases of a link have no relay data, and a relay needs it. Or ten or more leases on links with a relay have none. Fewer, and those on other links, are a note: their clients may need no relay.",
		Effect: "Queries by relay-id and remote-id do not find these leases: after a restart of their relay, these customers have no route.",
		Cure:   StoreRelayData + " Until then, a query by link-address finds those that lie in a subnet or pool of that link.",
	}, {
		ID: LeasesFalling, About: Source, Severity: Warning, Find: leasesFalling,
		Means:  "A source or a relay-id has lost a fifth of its leases, and at least 100, in ten minutes. It is critical if nothing feeds the source, or its server cannot be read.",
		Effect: "These customers are offline, or relays no longer learn their routes.",
		Cure:   "Look whether clients still reach the DHCP server, and whether its agent runs.", Commands: []string{"leasehold sources"},
	}, {
		ID: "prefixes-nested", About: Cluster, Severity: Warning, Alert: 5 * time.Minute, Find: prefixesNested,
		Means:  "A DHCP server has delegated a prefix that lies in another customer's, as Kea 3 does after `delegated-len` has changed.",
		Effect: "Packets for a part of one customer's prefix go to another customer.",
		Cure: "Give the pool its former `delegated-len`, and use a new pool for the new length. " +
			"Then make the customers with the longer prefixes ask for new ones.", Commands: []string{"leasehold links"},
	}, {
		ID: PoolFull, About: Pool, Severity: Warning, Alert: 30 * time.Minute, Find: poolFull,
		Means:  "90 % of a link's IPv4 addresses, IPv6 addresses or prefixes are leased or declined, in all its pools together. It is critical when none is left.",
		Effect: "When none is left, new customers on this link get no lease.",
		Cure:   "Give the link a larger pool, or another one, at the DHCP server.", Commands: []string{"leasehold links"},
	}}
}

// WithoutRelayData says how many leases have no relay data.
func WithoutRelayData(c *adminv1.LeaseCounts) string {
	return formatLeasesWithout(c, "relay data")
}

func formatLeasesWithout(c *adminv1.LeaseCounts, relayData string) string {
	return fmt.Sprintf("%d of %s have no %s", c.GetWithoutRelayData(), formatLeases(c.GetLeases()), relayData)
}

// NoSuchRelayID explains, in one or more lines, why a DHCPv6 query by a relay-id finds no lease.
func NoSuchRelayID(c *adminv1.LeaseCounts) string {
	switch {
	case c.GetLeases() == 0 && c.GetIpv4() != nil:
		return "the cluster has no IPv6 leases"
	case c.GetLeases() == 0:
		return "the cluster has no leases"
	}
	return explainMissingRelayID(c, "lease", "option 53", "relay data")
}

// explainMissingRelayID explains why no lease has the requested relay-id. The arguments lease, option and relayData are words for the text,
// which differ between DHCPv4 and DHCPv6. They name a lease, the option with the relay-id, and relay data.
func explainMissingRelayID(c *adminv1.LeaseCounts, lease, option, relayData string) string {
	lines := []string{"no " + lease + " has this relay-id"}
	if n := int(c.GetRelayIdCount()); n > 0 {
		var ids []string
		for _, id := range c.GetRelayIds() {
			ids = append(ids, fmt.Sprintf("%s (%s)", binding.FormatDUID(id.GetRelayId()), strings.TrimSuffix(formatLeases(id.GetLeases())+", "+id.GetRelay(), ", ")))
		}
		lines = append(lines, "leases have these relay-ids: "+formatNames(ids, n))
	}
	if c.GetWithoutRelayId() > 0 {
		lines = append(lines, formatLeases(c.GetWithoutRelayId())+" came through a relay that sends no relay-id ("+option+")")
	}
	if c.GetWithoutRelayData() > 0 {
		lines = append(lines, formatLeasesWithout(c, relayData))
	}
	return strings.Join(lines, "\n")
}

func describeLinkWithoutRelayData(l *adminv1.LinkWithoutRelayData) string {
	text := fmt.Sprintf("%d of %s on %s have no relay data, also the newest, from %s", l.GetWithoutRelayData(), formatLeases(l.GetLeases()), l.GetPrefix(), l.GetSource())
	if l.GetRelay() != "" {
		text += "; they may be those of " + l.GetRelay()
	}
	return text
}

func leasesWithoutRelayData(o *adminv1.Overview) (out []*Finding) {
	c, causes := o.GetRelays().GetCounts(), findAgentProblems("%s", ingestv1.ProblemNoRelayData)(o)
	others := int64(c.GetWithoutRelayData())
	for _, l := range o.GetRelays().GetLinksWithoutRelayData() {
		f := &Finding{About: Link, Subject: l.GetPrefix(), Title: "New leases on " + l.GetPrefix() + " have no relay data", Evidence: describeLinkWithoutRelayData(l), Customers: l.GetWithoutRelayData()}
		if i := slices.IndexFunc(causes, func(cause *Finding) bool { return cause.GetSubject() == l.GetSource() }); i >= 0 {
			f.Evidence += "; " + causes[i].GetEvidence()
		}
		if out = append(out, f); strings.Contains(l.GetPrefix(), ":") {
			others -= int64(l.GetWithoutRelayData())
		}
	}
	showsRelays := c.GetWithoutRelayData() < c.GetLeases() || c.GetRelayedWithoutRelayData() > 0 || o.GetRelays().GetAskedByRelayData()
	if others <= 0 || !showsRelays {
		return out
	}
	sources := c.GetSourcesWithoutRelayData()
	f := &Finding{Title: WithoutRelayData(c), Evidence: fmt.Sprintf("they are from %s; %d are on links that have a relay", formatNames(sources, len(sources)), c.GetRelayedWithoutRelayData())}
	if c.GetRelayedWithoutRelayData() < minWithoutRelayData {
		f.Severity = Note
	}
	return append(out, f)
}

func prefixesNested(o *adminv1.Overview) []*Finding {
	c := o.GetRelays().GetCounts()
	if c.GetNested() == 0 {
		return nil
	}
	return []*Finding{{Title: "Prefixes lie in those of other customers", Customers: c.GetNested(),
		Evidence: formatLeases(c.GetNested()) + ", on " + formatNames(c.GetNestedLinks(), len(c.GetNestedLinks()))}}
}

func leasesFalling(o *adminv1.Overview) (out []*Finding) {
	falls := o.GetRelays().GetCounts().GetFalls()
	if len(falls) == 0 {
		return nil
	}
	rules := sourceRules()
	isUnfedOrUnreadable := func(source string) bool {
		return slices.ContainsFunc(rules, func(r Rule) bool {
			return (r.ID == SourceUnfed || r.ID == SourceUnreadable) && slices.ContainsFunc(r.Find(o), func(f *Finding) bool { return f.GetSubject() == source })
		})
	}
	for _, fall := range falls {
		f := &Finding{Subject: fall.GetSource(), Evidence: fmt.Sprintf("%d within the last ten minutes, %d now", fall.GetBefore(), fall.GetNow())}
		if f.Subject == "" {
			f.About, f.Subject = Relay, cmp.Or(fall.GetRelay(), binding.FormatDUID(fall.GetRelayId()))
		} else if isUnfedOrUnreadable(f.Subject) {
			f.Severity = Critical
		}
		f.Title = fmt.Sprintf("%s has lost %s", f.Subject, formatLeases(fall.GetBefore()-fall.GetNow()))
		out = append(out, f)
	}
	return out
}
