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
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// searchPage searches for clients and relays. A single matching customer is shown in full, and a relay's name leads to that relay's page.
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
	answer, p := s.find(r, &adminv1.FindRequest{Text: words, Customers: true, Export: r.format() == "csv" && r.at() == ""})
	switch {
	case p != nil:
	case r.at() != "":
		p = s.searchAt(r, words)
	default:
		p = s.resultsPage(r, words, answer)
	}
	archived := r.at() != "" || slices.ContainsFunc(p.Tables, func(t *table) bool { return len(t.Rows) > 0 })
	emptyAnswer := answer != nil && len(answer.GetClients()) == 0 && answer.GetCutShort() == ""
	noClient := emptyAnswer && !archived || p.status == http.StatusForbidden
	switch {
	case noClient && len(like) == 1:
		r.rewriteToRelay(relayHandle(like[0]))
		return s.relayPage(r)
	case noClient && len(like) > 1:
		p = matchingRelaysPage(r, relayList{r.view.relays.report, like}, p.Verdict.Headline+".")
	default:
		for _, x := range like[:min(len(like), cardRows)] {
			p.Actions = append(p.Actions, link("Relay "+x.GetName(), relayHref(x)))
		}
	}
	p.Still = true
	return p
}

// find sends a search for clients to the nodes. If the search fails, find returns an error page instead of an answer.
func (s *Server) find(r *request, question *adminv1.FindRequest) (*adminv1.FindResponse, *page) {
	question.Person = r.person
	call, err := s.cluster.newCall()
	var answer *adminv1.FindResponse
	if err == nil {
		answer, err = nodeclient.Find(r.ctx, call, question)
	}
	switch status.Code(err) {
	case codes.OK:
		if nodeclient.TooOld(question, answer) {
			return nil, &page{Verdict: newVerdict(unknown, "The leases cannot be listed", answer.GetCutShort()+"."), status: http.StatusUnprocessableEntity}
		}
		return answer, nil
	case codes.PermissionDenied:
		return nil, &page{Verdict: newVerdict(unknown, "This page may not show customers", "To search, leasehold ui needs a certificate with the role support."), status: http.StatusForbidden}
	case codes.NotFound, codes.ResourceExhausted:
		return nil, &page{Verdict: newVerdict(unknown, "The leases cannot be listed", err.Error()), status: http.StatusUnprocessableEntity}
	}
	return nil, failedPage(r, err)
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

// resultsPage shows the answer to a search: one customer, or a list.
func (s *Server) resultsPage(r *request, words string, answer *adminv1.FindResponse) *page {
	customers := clientinfo.Customers(clientinfo.Present(answer))
	isAsked := func(c clientinfo.Client) bool { return c.ID() == r.query.Get("duid") && c.Link == r.query.Get("link") }
	if i := slices.IndexFunc(customers, func(c clientinfo.Customer) bool { return slices.ContainsFunc(c, isAsked) }); i >= 0 {
		// Show only the requested customer. The search may find more, because the same client may be on several links, and other ids may contain the
		// client's id.
		customers = customers[i : i+1]
	}
	p := &page{Clients: slices.Concat(customers...)}
	if r.format() == "csv" {
		return exportPage(p.Clients, answer)
	}
	lead := "Read as " + strings.Join(answer.GetReadAs(), "; or ") + "."
	questions := []string{words}
	switch len(customers) {
	case 0:
		p.Verdict = newVerdict(unknown, "No client was found", lead+" No lease matches, and none that has ended lately.")
		p.addFindings(r, problemsAbout(diagnose.Source)) // their leases may be missing
	case 1:
		p.addCustomer(r, customers[0])
		for _, c := range customers[0] {
			questions = append(questions, c.ID())
		}
		// Search the archive for the shorter ids first. A search for a MAC address also finds the leases of each DUID that contains this address.
		slices.SortStableFunc(questions[1:], func(a, b string) int { return len(a) - len(b) })
	default:
		headline := formatCount(len(customers), "customer matches", "customers match")
		if answer.GetCutShort() != "" {
			headline = "The first " + formatNumber(len(customers)) + " customers that match"
		}
		p.Verdict, p.Tables = newVerdict(note, headline, lead), []*table{customersTable(customers)}
	}
	p.finishAnswer(r, answer)
	s.addHistory(r, p, questions)
	return p
}

// finishAnswer adds warnings about what may be missing from a node's answer, both to the page and to its text for copying (p.Ticket). It also adds the
// link to the CSV export.
func (p *page) finishAnswer(r *request, answer *adminv1.FindResponse) {
	var caveats []string
	if why := answer.GetCutShort(); why != "" {
		caveats = append(caveats, "The search was cut short: "+text(why).Text+".")
	}
	if answer.GetStale() {
		p.Verdict.State, caveats = unknown, append(caveats, unconfirmedSentence(answer))
	}
	if !answer.GetCustomers() && len(p.Clients) > clientinfo.MaxWhole {
		caveats = append(caveats, "Until the nodes are upgraded, a customer with both families may count twice.")
	}
	p.Verdict.Lead = joinSentences(append([]string{p.Verdict.Lead}, caveats...)...)
	if p.Ticket != "" && len(caveats) > 0 {
		p.Ticket += "\n" + strings.Join(caveats, "\n") + "\n"
	}
	if len(clientinfo.Customer(p.Clients).Leases()) > 0 && !answer.GetStale() {
		p.Actions = append(p.Actions, link("Export CSV", r.href("format", "csv")))
	}
}

func unconfirmedSentence(answer *adminv1.FindResponse) string {
	return fmt.Sprintf("No leader has confirmed this: it is from the copy of %s, which is %s old.", text(answer.GetNode()).Text,
		diagnose.Span(time.Duration(answer.GetAgeMs())*time.Millisecond))
}

// searchLink returns a link to the search for an address or the id of a client.
func searchLink(s string) cell {
	if s == "" {
		return cell{}
	}
	return ident(s).withLink("search?q=" + url.QueryEscape(s))
}

// lineLink returns a link to the search for an identifier of an access line, such as a port or a remote-id. The identifier is quoted, because the search could
// otherwise read it as an address or as hex octets.
func lineLink(id string) cell {
	if id == "" {
		return cell{}
	}
	return ident(id).withLink(searchLink(searchtext.Quote(id)).Href)
}
