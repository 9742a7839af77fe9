package ui

import (
	"net/http"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
)

// refuseExport returns an error page if a CSV export of the clients would lack leases. Otherwise it returns nil.
func refuseExport(clients []clientinfo.Client, cutShort string) *page {
	if slices.ContainsFunc(clients, func(c clientinfo.Client) bool { return c.LeftOut > 0 && len(c.Ended) == 0 }) { // a search leaves out ended leases first
		cutShort = "a client has more leases than a search returns"
	}
	if cutShort == "" {
		return nil
	}
	return &page{status: http.StatusUnprocessableEntity, Verdict: newVerdict(unknown, "The export would not be complete",
		"The search was cut short: "+cutShort+". To export any number of leases, use leasehold bindings --csv, with --link or --relay-id.")}
}

// leasesExport returns the table for a CSV export. It has one row for each current lease of the clients.
func leasesExport(clients []clientinfo.Client) *table {
	t := &table{Head: []string{"Lease", "Valid seconds", "DUID", "Host name", "Link", "Source", "Relay", "Interface-id", "Remote-id"}}
	for _, c := range clients {
		for _, l := range slices.Concat(c.Prefixes, c.Addresses) {
			path := c.Path
			if l.Path != nil {
				path = l.Path
			}
			port, remoteID := path.Line()
			t.add(text(l.Address+l.Prefix), count(uint64(l.Valid)), text(c.ID()), text(c.HostName), text(c.Link), text(l.Source), relayCell(path), text(port), text(remoteID))
		}
	}
	return t
}
