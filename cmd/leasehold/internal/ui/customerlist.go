package ui

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// rowLeases is the maximum number of leases that are listed in a customer's row.
const rowLeases = 6

// customersTable has one row for each customer, in the order of the node's answer.
func customersTable(customers []clientinfo.Customer) *table {
	t := &table{Title: "Clients", Remark: dim("the best matches first"), Head: []string{"Client", "Leases", "Relay", "Port", "Remote-id", "Matched by"}}
	for _, c := range customers {
		leases := c.Leases()
		if len(leases) > rowLeases {
			leases = append(leases[:rowLeases], fmt.Sprintf("+%d", len(leases)-rowLeases))
		}
		held := idents(leases)
		if len(leases) == 0 {
			held = dim("none in force")
		}
		relay := idents(c.Where(clientinfo.Path.RelayName))
		for _, client := range c {
			if named := relayCell(client.Path); named.Text == relay.Text {
				relay = named
			}
		}
		name := link(c.Name(), "client?"+url.Values{"duid": {c[0].ID()}, "link": {c[0].Link}}.Encode())
		t.add(name, held, relay, idents(c.Where(clientinfo.Path.Port)), idents(c.Where(clientinfo.Path.RemoteID)), dim(c[0].Matched))
	}
	return t
}

const byLinkNote = "Leases that were found by their link may have come through another relay on that link: IPv4 leases do not store their relay's address."

func isMatchedByLink(x *adminv1.Relay) bool {
	return strings.Contains(x.GetMatchedBy(), diagnose.MatchedByLink)
}

func relayLeasesHref(name string) string { return "leases?relay=" + url.QueryEscape(name) }

// relayLeasesPage lists the customers behind a relay. It shows the same leases that are counted on the relay's own page.
func (s *Server) relayLeasesPage(r *request) (p *page) {
	defer func() { p.Still = true }()
	name, export := r.query.Get("relay"), r.format() == "csv"
	_, found, err := s.findRelay(r.ctx, name)
	if err != nil {
		return failedPage(r, err)
	} else if len(found) == 0 {
		return noSuchRelayPage(name)
	}
	// Send a search text too, for nodes of an older version. Such a node ignores the field Relay, and refuses a request without a valid text. Its answer
	// is needed to detect that the node is too old.
	forOldNode, _, _ := strings.Cut(cmp.Or(binding.FormatDUID(found[0].GetRelayId()), strings.Join(found[0].GetAddresses(), "/"), name), "/")
	question := &adminv1.FindRequest{Relay: name, Text: forOldNode, Customers: !export, Export: export}
	answer, failed := s.find(r, question)
	if failed != nil {
		return failed
	}
	p = &page{Clients: clientinfo.Present(answer)}
	if export {
		return exportPage(p.Clients, answer)
	}
	if len(found) == 1 {
		name = found[0].GetName()
	}
	p.Actions = []cell{link("Relay "+name, subjectCell(diagnose.Relay, question.Relay).Href)}
	customers := clientinfo.Customers(p.Clients)
	t := customersTable(customers)
	t.Remark, t.Empty, t.labels = cell{}, "No lease is known to have come through it.", map[string]string{"Matched by": ""}
	p.Tables = []*table{t}
	leases, people := formatCount(len(clientinfo.Customer(p.Clients).Leases()), "lease", "leases"), formatCount(len(customers), "customer", "customers")
	p.Verdict = newVerdict(note, name+" has "+leases+" of "+people, "These are the leases in force behind this relay. A customer may have others elsewhere.")
	if answer.GetCutShort() != "" || slices.ContainsFunc(p.Clients, lacksLeases) {
		p.Verdict = newVerdict(note, "The first "+people+" behind "+name, "This list has "+leases+". The relay has "+formatNumber(answer.GetRelayLeases())+".")
	}
	if slices.ContainsFunc(found, isMatchedByLink) {
		p.Verdict.Lead = joinSentences(p.Verdict.Lead, byLinkNote)
	}
	p.finishAnswer(r, answer)
	return p
}
