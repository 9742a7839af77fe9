package ui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/internal/typed"
)

// askArchive searches the archive for leases at the given time, or at all times if that time is zero. Call it only after a node has answered the
// same search, because the node checks the role and writes the audit log.
func (s *Server) askArchive(ctx context.Context, words string, at time.Time) (out archive.AnswerObject, err error) {
	file, err := archive.Open(s.cfg.History) // each time: the archive may start after the page, or begin a new file
	if err != nil {
		return out, err
	}
	defer func() { err = cmp.Or(err, file.Close()) }()
	return archive.Ask(ctx, file, words, at, at)
}

// searchAt returns the page that shows who had an address at the requested time. It omits the present holder, who could be mistaken for the
// answer.
func (s *Server) searchAt(r *request, words string) *page {
	if s.cfg.History == "" {
		return &page{Verdict: newVerdict(unknown, "This page has no archive", "To search at a time, start leasehold ui with --history."), status: http.StatusNotFound}
	}
	at, err := archive.ParseTime(r.at(), nil)
	if err != nil {
		return &page{Verdict: newVerdict(unknown, "The time cannot be read",
			"It needs seconds, and Z for UTC or an offset, as in 2026-11-25T14:03:07+01:00. The Date of a mail and the form of Apache's log will do, too."), status: http.StatusBadRequest}
	}
	found, err := s.askArchive(r.ctx, words, at)
	if errors.Is(err, archive.ErrNoAddress) {
		return &page{Verdict: newVerdict(unknown, "The address cannot be read", err.Error()), status: http.StatusBadRequest}
	} else if err != nil {
		return &page{Verdict: newVerdict(unknown, "The archive cannot be read", err.Error()), status: http.StatusServiceUnavailable}
	}
	is, summary := good, found.Summary()
	switch {
	case found.Verdict == archive.NotRecorded:
		is = unknown
	case found.Uncertain:
		is = warning
	case found.Verdict == archive.Nobody:
		is = note
	}
	p := &page{Verdict: newVerdict(is, found.Asked+": "+summary, "At "+archive.FormatTime(found.At)+"."), Notes: safeLines(strings.Join(found.Remarks(), "\n")), History: &found,
		Actions: []cell{link("Now and all times", r.href("at", ""))}}
	relayOf := relayNamer(r, nil)
	p.Tables = slices.DeleteFunc([]*table{holdersTable("At that time", found.Holders, relayOf), holdersTable("Just before or after", found.Near, relayOf),
		holdersTable("Leads: not proven", found.Leads, relayOf)},
		func(t *table) bool { return len(t.Rows) == 0 })
	return p
}

// addHistory searches the archive for each text in "questions", and adds a table with the result to the page. It adds no table for a client whose leases are
// all in earlier tables.
func (s *Server) addHistory(r *request, p *page, questions []string) {
	if s.cfg.History == "" {
		return
	}
	var shown []archive.Holder
	relayOf := relayNamer(r, p.Clients)
	for _, question := range questions {
		found, err := s.askArchive(r.ctx, question, time.Time{})
		if errors.Is(err, archive.ErrNoAddress) {
			continue
		} else if err != nil {
			p.Tables = append(p.Tables, &table{Title: "History", Empty: text("The archive cannot be read: " + err.Error()).Text})
			return
		}
		news := slices.ContainsFunc(found.Holders, func(h archive.Holder) bool {
			return !slices.ContainsFunc(shown, func(x archive.Holder) bool { return x.From == h.From && x.EventLease == h.EventLease })
		})
		if !news && found.OfClient {
			continue
		}
		t := holdersTable(map[bool]string{true: "Who has had ", false: "All leases of "}[!found.OfClient]+found.Asked, found.Holders, relayOf)
		t.Notes = historyNotes(found.Answer)
		p.Tables, shown = append(p.Tables, t), append(shown, found.Holders[len(found.Holders)-len(t.Rows):]...)
	}
	if len(p.Clients) == 0 && len(shown) > 0 {
		p.Verdict.Headline = "Only the archive has a match"
	}
}

// historyNotes returns the remarks to show below a table of archived leases. They list the gaps in the archive. For sources that have no lease in the
// table, they give only the number of gaps.
func historyNotes(a archive.Answer) []string {
	ofOther := func(g archive.Gap) bool {
		return g.Source != "" && !slices.ContainsFunc(a.Holders, func(h archive.Holder) bool { return h.Source == g.Source })
	}
	others := countFunc(a.Gaps, ofOther)
	a.Gaps, a.Bridged = slices.DeleteFunc(slices.Clone(a.Gaps), ofOther), slices.DeleteFunc(slices.Clone(a.Bridged), ofOther)
	notes := safeLines(strings.Join(a.Remarks(), "\n"))
	if others > 0 {
		notes = append(notes, "Sources without a lease in this table have "+formatCount(others, "gap", "gaps")+": leasehold history names them.")
	}
	return notes
}

// relayNamer returns a function that gives the name of an archived lease's relay. The function looks for the name in the list of relays, and in the
// current leases of the given clients.
func relayNamer(r *request, clients []clientinfo.Client) func(archive.Holder) string {
	names := &clientinfo.RelayNames{}
	for _, x := range r.view.relays.relays {
		if x.GetStranger() { // skip a device that is not in the policy: it may have used another relay's relay-id in a query
			continue
		}
		var prefixes []netip.Prefix
		for _, address := range x.GetAddresses() {
			p, _ := typed.AddressOrPrefix(address) // a node has formatted this address, so parsing cannot fail
			prefixes = append(prefixes, p)
		}
		names.Add(x.GetName(), x.GetRelayId(), prefixes...)
	}
	// The map "current" has the relay's name for each active lease, by address or prefix. The map is needed because the policy may identify a relay only by the
	// relay's own address, which the archive does not store.
	current := map[string]string{}
	for _, c := range clients {
		for _, l := range c.InForce() {
			current[l.Address+l.Prefix], _ = l.Through.Relay()
		}
	}
	return func(h archive.Holder) string {
		name := names.OfEvent(h.EventLease)
		if h.Open {
			name = cmp.Or(current[h.Address+h.Prefix], name)
		}
		return cmp.Or(name, h.Relay, h.RelayID)
	}
}

// holdersTable returns a table of the clients that held leases according to the archive, the newest first.
func holdersTable(title string, holders []archive.Holder, relayOf func(archive.Holder) string) *table {
	t := &table{Title: text(title).Text, Remark: dim("from the archive"), Empty: "No lease is recorded.",
		Head: []string{"Address or prefix", "Client", "From", "Until", "Line", "Relay and source"}}
	parts := func(all ...string) cell {
		return stacked(slices.DeleteFunc(all, func(s string) bool { return s == "" })...)
	}
	when := func(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.DateTime) }
	for _, h := range slices.Backward(holders[max(len(holders)-pageRows, 0):]) {
		id, until := h.Name(), parts(when(h.Until), h.Reason)
		if h.Open {
			until = parts(when(h.Until), "not ended by then")
		}
		until.Class = "dim"
		t.add(searchLink(h.Address+h.Prefix), parts(id, h.HostName).withLink(searchLink(id).Href), dim(when(h.From)), until,
			parts(h.Port, h.RemoteID, h.SubscriberID), parts(relayOf(h), h.Uplink, h.Source))
	}
	if len(holders) > pageRows {
		t.Below = "These are the newest " + formatNumber(pageRows) + " leases: leasehold history lists more."
	}
	return t
}
