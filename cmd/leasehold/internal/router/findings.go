package router

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/shell"
)

// Unit is the name of the systemd unit, and the subject of the findings that are not about one interface.
const Unit = "leasehold-routes"

const (
	maxSubjects   = 20 // findings of one rule
	shownPrefixes = 5  // in the evidence of one finding
)

// find returns the router's findings, the worst first. The service and doctor both use it, so they cannot disagree.
func (s *service) find(overdue []netip.Prefix) ([]*diagnose.Finding, error) {
	unrouted, err := s.unroutedCustomers()
	if err != nil {
		return nil, err
	}
	c := newCollector(s.cfg.Findings.Silence)
	var routes int
	var last *round
	var dead []table.DeadPort
	lostLink := false // some lease is on a link that no interface has
	s.withTable(func(t *table.Table) {
		routes, last, dead = t.Counts().Installed, s.lastRound, t.DeadPorts()
		for p := range t.Problems() {
			id := diagnose.RoutesUnplaced
			if p.Kept != (table.Route{}) {
				id = diagnose.RoutesKept
			} else if p.Cause == table.NoAddress {
				lostLink = true
			}
			c.addPrefix(groupKey{id: id, subject: Unit, cause: p.Cause}, p.Prefix, func() string { return p.Reason })
		}
		for r, path := range s.paths.diverted {
			c.addPrefix(groupKey{id: diagnose.RoutesDiverted, subject: t.InterfaceName(r.Index)}, r.Prefix, func() string { return describePath(t, path) })
		}
		for _, r := range unrouted {
			c.addPrefix(groupKey{id: diagnose.RoutesUnlisted, subject: t.InterfaceName(r.Index)}, r.Prefix, func() string { return "it has a lease, and no route" })
		}
	})
	for r := range s.silent {
		c.addPrefix(groupKey{id: diagnose.RoutesSilent, subject: Unit}, r.Prefix, nil)
	}
	for _, p := range overdue {
		c.addPrefix(groupKey{id: diagnose.RoutesOverdue, subject: Unit}, p, nil)
	}
	c.addDeadPorts(dead, lostLink)
	if last != nil {
		c.addRound(last)
		if len(last.links) > 0 && lacksRelay(s.proc) {
			c.addNoRelay(dead)
		}
	}
	if !forwards(s.proc) {
		c.add(diagnose.RoutesForwarding, &diagnose.Finding{Title: "This router does not forward IPv6", Evidence: "net.ipv6.conf.all.forwarding is 0"})
	}
	// This limit is visible only in the initial network namespace.
	if limit := setting(s.proc, "sys/net/ipv6/neigh/default/gc_thresh3"); limit >= 0 && limit < 2*routes {
		c.add(diagnose.RoutesNeighbours, &diagnose.Finding{
			Title:    "The neighbour table is too small for the routes",
			Evidence: fmt.Sprintf("net.ipv6.neigh.default.gc_thresh3 is %d, for %d routes", limit, routes),
			Commands: []string{fmt.Sprintf("sysctl net.ipv6.neigh.default.gc_thresh2=%d net.ipv6.neigh.default.gc_thresh3=%d", 3*routes, 4*routes)},
		})
	}
	return c.findings(), nil
}

func describePath(t *table.Table, p table.Path) string {
	if p.Index == 0 {
		return "the kernel drops its packets"
	}
	way := "dev " + cmp.Or(t.InterfaceName(p.Index), fmt.Sprint("if", p.Index)) // the table lacks lo, and the interfaces of other VRFs
	if p.Via.IsValid() {
		way = "via " + p.Via.String() + " " + way
	}
	return fmt.Sprintf("its packets go %s (table %d, proto %d, metric %d)", way, p.Table, p.Protocol, p.Metric)
}

// collector makes findings, and applies findings.silence. Prefixes with the same trouble share one finding.
type collector struct {
	silences []config.Silence
	ranges   []netip.Prefix // for each silence, its subject if that is a prefix
	groups   map[groupKey]*group
	found    []*diagnose.Finding
}

type groupKey struct {
	id, subject string
	cause       table.Cause
	silenced    string // the operator's reason
}

// group counts the prefixes of one finding, and has the lowest of them.
type group struct {
	count int
	first []netip.Prefix
	lines []string // the evidence for each prefix of first
}

func newCollector(silences []config.Silence) *collector {
	c := &collector{silences: silences, groups: map[groupKey]*group{}}
	for _, s := range silences {
		p, _ := netip.ParsePrefix(s.Subject) // else it is an interface
		c.ranges = append(c.ranges, p)
	}
	return c
}

// silenced returns the operator's reason for accepting a finding, or "". p is zero for a finding that is not about prefixes.
func (c *collector) silenced(id, subject string, p netip.Prefix) string {
	for i, s := range c.silences {
		if s.ID == id && (s.Subject == "" || s.Subject == subject || c.ranges[i].Contains(p.Addr()) && c.ranges[i].Bits() <= p.Bits()) {
			return s.Reason
		}
	}
	return ""
}

func (c *collector) add(id string, f *diagnose.Finding) {
	f.Id, f.Subject = id, cmp.Or(f.GetSubject(), diagnose.Machine)
	if f.Silenced = cmp.Or(f.GetSilenced(), c.silenced(id, f.GetSubject(), netip.Prefix{})); f.GetSilenced() != "" {
		f.Severity = diagnose.Note
	}
	c.found = append(c.found, f)
}

// addPrefix adds a prefix to the finding with the key. why may be nil; it is called only for the few prefixes that may be shown.
func (c *collector) addPrefix(key groupKey, p netip.Prefix, why func() string) {
	key.silenced = c.silenced(key.id, key.subject, p)
	g := c.groups[key]
	if g == nil {
		g = &group{}
		c.groups[key] = g
	}
	g.count++
	if i, _ := slices.BinarySearchFunc(g.first, p, netip.Prefix.Compare); i < shownPrefixes {
		line, n := p.String(), min(len(g.first)+1, shownPrefixes)
		if why != nil {
			line += ": " + why()
		}
		g.first, g.lines = slices.Insert(g.first, i, p)[:n], slices.Insert(g.lines, i, line)[:n]
	}
}

// addRound adds the findings about the servers' answers.
func (c *collector) addRound(r *round) {
	if r.err != nil {
		f := &diagnose.Finding{Subject: Unit, Title: "No server answers this router", Evidence: r.err.Error()}
		if r.answered > 0 {
			f.Title = "No server answers for some links of this router"
		}
		if r.unwatched && !r.aborted {
			f.Title = "This router gets only partial answers"
			f.Cure = "Start the agent of that source. Run leasehold doctor on a node."
		}
		if r.partial {
			f.Title = "This router gets only partial answers"
			f.Cure = "The nodes that answer are not in touch with a leader. Start the other nodes, or repair the network to them. Run leasehold doctor on a node."
		}
		if r.inGrace > 0 {
			f.Evidence += "\n" + binding.FormatCount(r.inGrace, "lease has run out, and stays", "leases have run out, and stay")
		}
		c.add(diagnose.RoutesUnanswered, f)
	}
	if len(r.links) == 0 {
		c.add(diagnose.RoutesLinkUnknown, &diagnose.Finding{Subject: Unit, Severity: diagnose.Critical, Title: "This router has no customer link",
			Evidence: "no interface that matches has a global IPv6 address",
			Cure:     "Let interfaces in routes.yaml match the customer interfaces, and give each a global address.", Commands: []string{"ip -6 -brief address"}})
	} else if len(r.unknown) > 0 {
		var lines []string
		for _, p := range r.unknown[:min(len(r.unknown), shownPrefixes)] {
			lines = append(lines, p.String())
		}
		f := &diagnose.Finding{Subject: Unit, Title: "The servers do not know " + binding.FormatCount(len(r.unknown), "link", "links") + " of this router",
			Evidence: joinFirst(lines, len(r.unknown))}
		if len(r.unknown) >= len(r.links) {
			f.Severity, f.Title = diagnose.Critical, "The servers know no link of this router"
		}
		c.add(diagnose.RoutesLinkUnknown, f)
	}
}

// addDeadPorts adds a finding for each interface without a carrier that has customers. One that has lost its address may have lost its routes
// too. So it counts if lostLink is true: if there are leases whose link is on no interface.
func (c *collector) addDeadPorts(dead []table.DeadPort, lostLink bool) {
	for _, p := range dead {
		f := &diagnose.Finding{Subject: p.Name, Title: p.Name + " has no carrier", Evidence: binding.FormatCount(p.Routes, "route leads", "routes lead") + " there"}
		if p.NoAddress {
			f.Evidence += ", and it has no global address"
			f.Cure = "Check the cable, and the device at its other end. " + cureKeepAddress
		}
		if p.Routes > 0 || p.NoAddress && lostLink {
			c.add(diagnose.RoutesNoCarrier, f)
		}
	}
}

func (c *collector) addNoRelay(dead []table.DeadPort) {
	f := &diagnose.Finding{Subject: Unit, Title: "No DHCPv6 relay runs on this router", Evidence: "nothing listens on UDP port 547"}
	if i := slices.IndexFunc(dead, func(p table.DeadPort) bool { return p.NoAddress }); i >= 0 {
		f.Evidence += "\n" + dead[i].Name + " has no carrier and no global address"
		f.Cure = "Start the relay program. dhcrelay does not start while one of its interfaces lacks a global address. " + cureKeepAddress
	}
	c.add(diagnose.RoutesNoRelay, f)
}

// findings returns what was added, with at most maxSubjects findings of one rule.
func (c *collector) findings() (out []*diagnose.Finding) {
	for _, key := range slices.SortedFunc(maps.Keys(c.groups), func(a, b groupKey) int {
		return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.subject, b.subject), cmp.Compare(a.cause, b.cause), cmp.Compare(a.silenced, b.silenced))
	}) {
		c.add(key.id, c.groups[key].finding(key))
	}
	// Silenced findings must not use up the limit.
	slices.SortStableFunc(c.found, func(a, b *diagnose.Finding) int { return cmp.Compare(a.GetSilenced(), b.GetSilenced()) })
	total, kept := map[string]int{}, map[string]int{}
	for _, f := range c.found {
		total[f.GetId()]++
	}
	for _, f := range c.found {
		id := f.GetId()
		if kept[id]++; kept[id] == 1 && total[id] > maxSubjects {
			f.Evidence += fmt.Sprintf("\n%d more interfaces have this finding; %d of them are listed", total[id]-1, maxSubjects-1)
		}
		if kept[id] <= maxSubjects {
			out = append(out, diagnose.New(id, f))
		}
	}
	diagnose.Sort(out)
	return out
}

func (g *group) finding(key groupKey) *diagnose.Finding {
	count := func(one, many string) string { return binding.FormatCount(g.count, one, many) }
	f := &diagnose.Finding{Subject: key.subject, Silenced: key.silenced, Evidence: joinFirst(g.lines, g.count)}
	f.Cure, f.Commands = cureOf(key.cause)
	switch key.id {
	case diagnose.RoutesUnplaced:
		if f.Title = count("prefix has", "prefixes have") + " no route"; key.cause == table.SessionOver {
			f.Severity, f.Effect = diagnose.Note, "None if these customers have disconnected."
		}
	case diagnose.RoutesKept:
		f.Title = "No lease confirms " + count("route", "routes")
	case diagnose.RoutesOverdue:
		f.Title = count("route stays for an overdue lease", "routes stay for overdue leases")
	case diagnose.RoutesSilent:
		f.Title = "The next hop of " + count("route", "routes") + " does not answer"
	case diagnose.RoutesDiverted:
		f.Title = "Packets for " + count("prefix", "prefixes") + " behind " + key.subject + " do not take the customer's route"
		f.Commands = []string{shell.Command("ip -6 route show table all root %s", g.first[0].String()), "ip -6 rule"}
	case diagnose.RoutesUnlisted: // the group is only a sample, so it has no count
		f.Title, f.Evidence = key.subject+" has customers, but is not in interfaces", strings.Join(g.lines, "\n")
	}
	return f
}

// joinFirst joins the first lines of a list that has total lines.
func joinFirst(lines []string, total int) string {
	if total > len(lines) {
		return fmt.Sprintf("%s\nand %d more", strings.Join(lines, "\n"), total-len(lines))
	}
	return strings.Join(lines, "\n")
}
