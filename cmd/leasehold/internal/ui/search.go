package ui

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// searchPage searches for clients and relays. A single matching client is shown in full, and a relay's name leads to that relay's page.
func (s *Server) searchPage(r *request) *page {
	words := cmp.Or(r.query.Get("duid"), r.query.Get("q"))
	if _, err := searchtext.Read(words); err != nil {
		return &page{Verdict: newVerdict(unknown, "Search for a client or a relay", "Type an address, a prefix, a MAC address, a DUID, the name of a relay, or part of a host name or of a line. Now "+err.Error()+"."), Still: true}
	}
	name := typed.Trim(words)
	like := matchingRelays(r.view.relays.relays, name)
	if i := slices.IndexFunc(like, func(x *adminv1.Relay) bool { return strings.EqualFold(x.GetName(), name) }); i >= 0 &&
		!slices.ContainsFunc(like, func(x *adminv1.Relay) bool { return x.GetName() == name }) {
		name = like[i].GetName()
	}
	if !strings.Contains(name, ":") { // addresses and DUIDs need not wait for the records of all nodes
		if report, found, _ := s.findRelay(r.ctx, name); len(found) > 0 && found[0].GetName() == name && found[0].GetConfigured() { // an error shows below
			r.rewriteToRelay(name)
			return buildRelayPage(r, report, found[0])
		}
	}
	call, err := s.cluster.newCall()
	var answer *adminv1.FindResponse
	if err == nil {
		answer, err = nodeclient.Find(r.ctx, call, &adminv1.FindRequest{Text: words, Person: r.person, Export: r.format() == "csv"})
	}
	var p *page
	switch {
	case status.Code(err) == codes.PermissionDenied:
		p = &page{Verdict: newVerdict(unknown, "This page may not show customers", "To search, leasehold ui needs a certificate with the role support."), status: http.StatusForbidden}
	case err != nil:
		p = noAnswerPage(err)
	case r.at() != "":
		p = s.searchAt(r, words)
	default:
		p = resultsPage(r, answer)
		s.addHistory(r, p, words)
	}
	archived := r.at() != "" || slices.ContainsFunc(p.Tables, func(t *table) bool { return len(t.Rows) > 0 })
	emptyAnswer := err == nil && len(answer.GetClients()) == 0 && answer.GetCutShort() == ""
	noClient := emptyAnswer && !archived || p.status == http.StatusForbidden
	switch {
	case noClient && len(like) == 1:
		r.rewriteToRelay(like[0].GetName())
		return s.relayPage(r)
	case noClient && len(like) > 1:
		p = &page{Verdict: newVerdict(note, formatNumber(len(like))+" relays match", p.Verdict.Headline+".")}
		p.addList(r, relaysTable(r.view.overview, relayList{r.view.relays.report, like}))
	default:
		for _, x := range like[:min(len(like), cardRows)] {
			p.Actions = append(p.Actions, link("Relay "+x.GetName(), subjectCell(diagnose.Relay, x.GetName()).Href))
		}
	}
	p.Still = true
	return p
}

// rewriteToRelay changes the request into one for a relay's page, so that the browser reloads that page and not the search.
func (r *request) rewriteToRelay(name string) {
	r.path, r.query = "relay", url.Values{"name": {name}, "format": r.query["format"]}
}

// matchingRelays returns the relays that match a search text. If words is an IP address, a relay must have that address. Otherwise the relay's
// name must contain words.
func matchingRelays(all []*adminv1.Relay, words string) []*adminv1.Relay {
	address, err := typed.Address(words)
	return slices.DeleteFunc(slices.Clone(all), func(x *adminv1.Relay) bool {
		if err != nil {
			return !strings.Contains(strings.ToLower(x.GetName()), strings.ToLower(words))
		}
		return !slices.ContainsFunc(x.GetAddresses(), func(own string) bool {
			a, _ := typed.Address(own)
			p, _ := typed.Prefix(own) // it is one or the other
			return a == address || p.Contains(address)
		})
	})
}

func resultsPage(r *request, answer *adminv1.FindResponse) *page {
	p := &page{Clients: clientinfo.Present(answer)}
	if duid, on := r.query.Get("duid"), r.query.Get("link"); on != "" { // a client has a page for each link
		p.Clients = slices.DeleteFunc(p.Clients, func(c clientinfo.Client) bool { return c.ID() != duid || c.Link != on })
	}
	if refusal := refuseExport(p.Clients, answer.GetCutShort()); refusal != nil && r.format() == "csv" {
		return refusal
	}
	lead := "Read as " + strings.Join(answer.GetReadAs(), "; or ") + "."
	switch {
	case len(p.Clients) == 0:
		p.Verdict = newVerdict(unknown, "No client was found", lead+" No lease matches, and none that has ended lately.")
		p.addFindings(r, problemsAbout(diagnose.Source)) // their leases may be missing
	case isOneCustomer(p.Clients):
		p.addClient(r, p.Clients[0])
	default:
		p.Tables = []*table{clientsTable(p.Clients)}
		p.Verdict = newVerdict(note, formatCount(len(p.Tables[0].Rows), "client matches", "clients match"), lead)
	}
	if len(p.Clients) > 0 {
		p.Tables[0].export = leasesExport(p.Clients)
		p.Actions = append(p.Actions, link("Export CSV", r.href("format", "csv")))
	}
	if why := answer.GetCutShort(); why != "" {
		p.Verdict.Lead += " The search was cut short: " + text(why).Text + "."
	}
	if answer.GetStale() {
		p.Verdict.State = unknown
		p.Verdict.Lead += fmt.Sprintf(" No leader has confirmed this: it is from the copy of %s, which is %s old.", text(answer.GetNode()).Text, diagnose.Span(time.Duration(answer.GetAgeMs())*time.Millisecond))
	}
	return p
}

// isOneCustomer reports whether all other clients are related to the first client. The first client's page then shows all of them.
func isOneCustomer(clients []clientinfo.Client) bool {
	return len(clients[0].Related) == len(clients)-1
}

func clientLink(name, id, on string) cell {
	return link(name, "client?"+url.Values{"duid": {id}, "link": {on}}.Encode())
}

func nameOf(c clientinfo.Client) string {
	if c.HostName == "" && len(c.MACs) > 0 {
		return c.MACs[0].Address
	}
	return cmp.Or(c.HostName, c.ID())
}

func searchLink(s string) cell {
	if s == "" {
		return cell{}
	}
	return ident(s).withLink("search?q=" + url.QueryEscape(s))
}

func relayCell(path clientinfo.Path) cell {
	name, address := path.Relay()
	if name == "" {
		return ident(address)
	}
	return subjectCell(diagnose.Relay, name)
}

// addClient fills the page with the details of one client.
func (p *page) addClient(r *request, c clientinfo.Client) {
	leases := &table{Title: "Leases", Remark: link("on link "+cmp.Or(c.LinkName, strings.Join(c.LinkLabels, ", "), c.Link), "links?filter="+url.QueryEscape(c.Link)),
		Head: []string{"Address or prefix", "Kind", "Valid for", "Renewed", "IAID", "Source"}, Empty: "None is in force."}
	var sources []string
	for _, l := range slices.Concat(c.Prefixes, c.Addresses) {
		left := text("ever")
		if valid := time.Duration(l.Valid) * time.Second; l.Valid != binding.Infinity {
			left = bar(float64(valid)/float64(valid+max(time.Since(time.Unix(l.Renewed, 0)), time.Second)), formatLifetime(valid)+" left")
			left.Class = ""
		}
		if l.Overdue {
			left = stateCell(warning, "overdue")
		}
		leases.add(ident(l.Address+l.Prefix), dim(map[bool]string{true: "delegated prefix", false: "address"}[l.Prefix != ""]), left, dim(formatClockTime(time.Unix(l.Renewed, 0))),
			dim(map[bool]string{true: fmt.Sprint(l.IAID)}[c.IPv4 == nil]), subjectCell(diagnose.Source, l.Source))
		sources = append(sources, l.Source)
	}
	p.Tables, p.Ticket, p.Path = []*table{leases}, c.String(), pathCards(c, sources)
	p.Verdict = newVerdict(good, nameOf(c)+" has "+describeLeaseCount(c), fmt.Sprintf("Matched by %s. Its last exchange with a DHCP server was %s.", c.Matched, formatAge(1000*c.LastTransaction)))
	relay, _ := c.Path.Relay()
	if is := p.addFindings(r, func(f *diagnose.Finding) bool {
		return problemsAbout(diagnose.Relay)(f) && f.GetSubject() == relay || problemsAbout(diagnose.Source)(f) && slices.Contains(sources, f.GetSubject())
	}); is != good {
		p.Verdict.State, p.Verdict.Lead = is, p.Verdict.Lead+" Its relay or its source has trouble."
	}
	if len(leases.Rows) == 0 && len(c.Ended) > 0 {
		p.Verdict = newVerdict(warning, nameOf(c)+" has no lease now", fmt.Sprintf("Its last one ended at %s: %s.", formatClockTime(time.Unix(c.Ended[0].Time, 0)), c.Ended[0].Why()))
	}
	ended := &table{Title: "Ended lately", Head: []string{"Address or prefix", "Ended", "Reason", "Source"}}
	for _, e := range c.Ended {
		ended.add(ident(e.Address+e.Prefix), dim(formatClockTime(time.Unix(e.Time, 0))), text(e.Reason+": "+e.Why()), subjectCell(diagnose.Source, e.Source))
	}
	conflicts := &table{Title: "Conflicts", Head: []string{"Address or prefix", "Kind", "Source that won", "Its client", "Source that lost", "The other client"}}
	for _, x := range c.Conflicts {
		conflicts.add(ident(x.Address+x.Prefix).withState(warning), text(x.Kind), text(x.WonSource), searchLink(x.WonDUID), text(x.LostSource), searchLink(x.LostDUID))
	}
	related := &table{Title: "The same customer over " + map[bool]string{true: "IPv4", false: "IPv6"}[c.IPv4 == nil], Head: []string{"Client", "Leases", "Why they belong together"}}
	for _, x := range c.Related {
		related.add(clientLink(x.Client, x.Client, x.Link), ident(cmp.Or(strings.Join(x.Leases, " "), "none in force")), text(strings.Join(x.Reasons, "; ")))
	}
	p.Tables = append(p.Tables, slices.DeleteFunc([]*table{related, conflicts, ended}, func(t *table) bool { return len(t.Rows) == 0 })...)
	if c.LeftOut > 0 {
		leases.Below = formatCount(c.LeftOut, "older lease or end is", "older leases and ends are") + " left out."
	}
}

// describeLeaseCount returns, as text, how many leases a client has, and how many the same customer has in the other address family.
func describeLeaseCount(c clientinfo.Client) string {
	own, other, n := "IPv6", "IPv4", 0
	if c.IPv4 != nil {
		own, other = other, own
	}
	for _, x := range c.Related {
		n += len(x.Leases)
	}
	if n == 0 {
		return formatCount(len(c.Leases()), "lease", "leases")
	}
	return formatCount(len(c.Leases()), own+" lease", own+" leases") + " and " + formatCount(n, other+" lease", other+" leases")
}

// formatLifetime formats a remaining lifetime. Between one hour and two days it includes the minutes.
func formatLifetime(d time.Duration) string {
	if d < time.Hour || d >= 48*time.Hour {
		return diagnose.Span(d)
	}
	return fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute)
}

// pathCards returns a card for each hop from a client through its relays to its DHCP server.
func pathCards(c clientinfo.Client, sources []string) []card {
	add := func(to *card, label string, value cell) {
		if value.Text != "" {
			to.Rows = append(to.Rows, []cell{dim(label), value})
		}
	}
	client := card{Title: text(nameOf(c)), Remark: "client"}
	for _, m := range c.MACs {
		add(&client, "MAC", ident(m.Address))
		if c.IPv4 == nil { // DHCPv6 has no field for it
			add(&client, "Seen in", text(strings.NewReplacer("duid", "DUID", "relay", "relay data", "peer-address", "link-local address").Replace(strings.Join(m.Origins, ", "))))
		}
	}
	add(&client, "DUID", ident(c.DUID))
	if c.IPv4 != nil {
		add(&client, "Client-id", ident(c.IPv4.ClientID))
		add(&client, "Vendor class", text(c.IPv4.VendorClass))
	}
	cards := []card{client}
	for _, h := range c.Path {
		hop := card{Title: text(map[bool]string{true: "Relay", false: "Access node"}[h.Link.IsValid() || c.IPv4 != nil])}
		if h.Name != "" {
			hop.Title, hop.Remark = subjectCell(diagnose.Relay, h.Name), strings.ToLower(hop.Title.Text)
		}
		add(&hop, "Interface-id", searchLink(h.InterfaceID))
		add(&hop, "Circuit-id", searchLink(h.CircuitID))
		add(&hop, "Remote-id", searchLink(h.RemoteID))
		add(&hop, "Subscriber-id", searchLink(h.SubscriberID))
		if h.Link.IsValid() {
			add(&hop, "Link-address", ident(h.Link.String()))
		}
		add(&hop, "Relay-id", ident(h.RelayID))
		cards = append(cards, hop)
	}
	if len(c.Path) == 0 {
		cards = append(cards, card{Title: text("No relay data").withState(unknown), Rows: [][]cell{{dim("Why"), text("It is on the server's own link, or the server has not stored its relay.")}}})
	}
	if len(sources) > 0 {
		cards = append(cards, card{Title: subjectCell(diagnose.Source, sources[0]), Remark: "DHCP server", Rows: [][]cell{{dim("Link"), ident(c.Link)}}})
	}
	return cards
}
