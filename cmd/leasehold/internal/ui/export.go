package ui

import (
	"net/http"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// exportPage returns a page for a CSV export, with one row for each active lease of the clients. If the answer may be missing leases, it returns an error
// page instead.
func exportPage(clients []clientinfo.Client, answer *adminv1.FindResponse) *page {
	const anyNumber = " To export any number of leases, use leasehold bindings --csv, with --link or --relay."
	refuse := func(why string) *page {
		return &page{Verdict: newVerdict(unknown, "The export would not be complete", why), status: http.StatusUnprocessableEntity}
	}
	switch {
	case answer.GetCutShort() != "":
		return refuse("The search was cut short: " + answer.GetCutShort() + "." + anyNumber)
	case slices.ContainsFunc(clients, lacksLeases):
		return refuse("A client has more leases than a search returns." + anyNumber)
	case answer.GetStale():
		return refuse(unconfirmedSentence(answer) + " To export that copy, use leasehold bindings --csv --consistent=false.")
	}
	t := &table{Head: []string{"Lease", "Valid seconds", "DUID", "Host name", "Link", "Source", "Relay", "Interface-id", "Remote-id"}}
	for _, c := range clients {
		for _, l := range c.InForce() {
			t.add(text(l.Address+l.Prefix), count(uint64(l.Valid)), text(c.ID()), text(c.HostName), text(c.Link), text(l.Source), relayCell(l.Through),
				text(l.Through.Port()), text(l.Through.RemoteID()))
		}
	}
	return &page{Verdict: newVerdict(note, formatCount(len(t.Rows), "lease", "leases"), ""), export: t}
}

// lacksLeases reports whether the search may have left out active leases of a client. A search leaves out ended leases first. So if the answer still lists an
// ended lease, no active lease is missing.
func lacksLeases(c clientinfo.Client) bool { return c.LeftOut > 0 && len(c.Ended) == 0 }
