package ui

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
)

// addCustomer fills the page with the details of one customer.
func (p *page) addCustomer(r *request, c clientinfo.Customer) {
	p.Tables = append([]*table{leasesTable(c)}, slices.DeleteFunc([]*table{relatedTable(c), conflictsTable(c), endedTable(c)}, func(t *table) bool { return len(t.Rows) == 0 })...)
	p.Ticket = c.String()
	var relays, sources []string
	last := c[0].LastTransaction
	for _, client := range c {
		p.Paths, last = append(p.Paths, newClientPath(client)), min(last, client.LastTransaction)
		for _, l := range client.InForce() {
			relays, sources = append(relays, l.Through.RelayName()), append(sources, l.Source)
		}
	}
	p.Path = p.Paths[0].Cards
	offline := len(sources) == 0
	if offline {
		relays = []string{c[0].Path.RelayName()}
	}
	p.Verdict = newVerdict(good, c.Name()+" has "+describeLeaseCount(c), fmt.Sprintf("Matched by %s. Its last exchange with a DHCP server was %s.", c[0].Matched, formatAge(1000*last)))
	if is := p.addFindings(r, func(f *diagnose.Finding) bool {
		ofRelay := problemsAbout(diagnose.Relay)(f) && slices.Contains(relays, f.GetSubject())
		ofSource := problemsAbout(diagnose.Source)(f) && slices.Contains(sources, f.GetSubject())
		return ofRelay || ofSource
	}); is != good {
		p.Verdict.State, p.Verdict.Lead = is, p.Verdict.Lead+" Its relay or its source has trouble."
	}
	if ends := endsOf(c); offline && len(ends) > 0 {
		p.Verdict = newVerdict(warning, c.Name()+" has no lease now", fmt.Sprintf("Its last one ended at %s: %s.", formatClockTime(time.Unix(ends[0].Time, 0)), ends[0].Why()))
	}
}

func familyName(c clientinfo.Client) string {
	if c.IPv4 != nil {
		return "IPv4"
	}
	return "IPv6"
}

// describeLeaseCount returns a text that says how many leases a customer has. If the customer has both IPv4 and IPv6 clients, the text has a count for
// each family.
func describeLeaseCount(c clientinfo.Customer) string {
	leases := map[string]int{}
	for _, client := range c {
		leases[familyName(client)] += len(client.InForce())
	}
	if len(leases) == 1 {
		return formatCount(len(c.Leases()), "lease", "leases")
	}
	of := func(family string) string {
		if leases[family] == 0 {
			return "no " + family + " lease"
		}
		return formatCount(leases[family], family+" lease", family+" leases")
	}
	return of("IPv6") + " and " + of("IPv4")
}

// relayCell returns a cell with the name of a lease's relay, or with the relay's address if the relay has no name.
func relayCell(path clientinfo.Path) cell {
	name, address := path.Relay()
	if name == "" {
		return ident(address)
	}
	return subjectCell(diagnose.Relay, name)
}

func leasesTable(c clientinfo.Customer) *table {
	t := &table{Title: "Leases", Head: []string{"Address or prefix", "Kind", "Valid for", "Renewed", "Relay", "Port", "IAID", "Source"}, Empty: "None is in force."}
	var leftOut uint32
	for _, client := range c {
		for _, l := range client.InForce() {
			kind, iaid := "address", ""
			if l.Prefix != "" {
				kind = "delegated prefix"
			}
			if client.IPv4 == nil {
				iaid = fmt.Sprint(l.IAID)
			}
			t.add(ident(l.Address+l.Prefix), dim(kind), timeLeft(l), dim(formatClockTime(time.Unix(l.Renewed, 0))), relayCell(l.Through), ident(l.Through.Port()), dim(iaid),
				subjectCell(diagnose.Source, l.Source))
		}
		leftOut += client.LeftOut
	}
	if leftOut > 0 {
		t.Below = formatCount(leftOut, "older lease or end is", "older leases and ends are") + " left out."
	}
	return t
}

func timeLeft(l clientinfo.Lease) cell {
	switch {
	case l.Overdue:
		return stateCell(warning, "overdue")
	case l.Valid == binding.Infinity:
		return text("ever")
	}
	valid, used := time.Duration(l.Valid)*time.Second, max(time.Since(time.Unix(l.Renewed, 0)), time.Second)
	left := bar(float64(valid)/float64(valid+used), formatLifetime(valid)+" left")
	left.Class = ""
	return left
}

// formatLifetime formats a remaining lifetime. Between one hour and two days it includes the minutes.
func formatLifetime(d time.Duration) string {
	if d < time.Hour || d >= 48*time.Hour {
		return diagnose.Span(d)
	}
	return fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute)
}

// endsOf returns the ended leases of a customer, the newest first. An ended lease without its own relay path gets the path of its client.
func endsOf(c clientinfo.Customer) (ends []clientinfo.End) {
	for _, client := range c {
		for _, e := range client.Ended {
			if e.Path == nil {
				e.Path = client.Path
			}
			ends = append(ends, e)
		}
	}
	slices.SortStableFunc(ends, func(a, b clientinfo.End) int { return cmp.Compare(b.Time, a.Time) })
	return ends
}

func endedTable(c clientinfo.Customer) *table {
	t := &table{Title: "Ended lately", Head: []string{"Address or prefix", "Ended", "Reason", "Relay", "Port", "Source"}}
	for _, e := range endsOf(c) {
		t.add(ident(e.Address+e.Prefix), dim(formatClockTime(time.Unix(e.Time, 0))), text(e.Reason+": "+e.Why()), relayCell(e.Path), ident(e.Path.Port()), subjectCell(diagnose.Source, e.Source))
	}
	return t
}

func conflictsTable(c clientinfo.Customer) *table {
	t := &table{Title: "Conflicts", Head: []string{"Address or prefix", "Kind", "Source that won", "Its client", "Source that lost", "The other client"}}
	for _, client := range c {
		claimant := func(id string) cell {
			// Make no search link for this client itself, or for the placeholder of a client without an id. The search would lead back to this page, or
			// find nothing.
			if id == client.ID() || id == clientinfo.ClaimantOf(nil) {
				return ident(id)
			}
			return searchLink(id)
		}
		for _, x := range client.Conflicts {
			t.add(ident(x.Address+x.Prefix).withState(warning), text(x.Kind), text(x.WonSource), claimant(x.WonDUID), text(x.LostSource), claimant(x.LostDUID))
		}
	}
	return t
}

// relatedTable returns a table of the customer's clients except the first. Each row says why the client belongs to the same customer.
func relatedTable(c clientinfo.Customer) *table {
	t := &table{Title: "The same customer", Head: []string{"Client", "Leases", "Why they belong together"}}
	for _, client := range c[1:] {
		var reasons []string
		for _, x := range client.Related {
			reasons = append(reasons, x.Reasons...)
		}
		slices.Sort(reasons)
		t.add(ident(client.ID()), ident(cmp.Or(strings.Join(client.Leases(), " "), "none in force")), stacked(slices.Compact(reasons)...))
	}
	return t
}
