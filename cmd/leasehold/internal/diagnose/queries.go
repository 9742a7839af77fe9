package diagnose

import (
	"slices"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// AskedItself reports whether the relay itself has sent any of the queries. The others are trials, which a person has sent.
func AskedItself(queries []*adminv1.RelayQuery) bool {
	return slices.ContainsFunc(queries, func(q *adminv1.RelayQuery) bool { return !q.GetTrial() })
}

// OwnQueries returns the queries that the relay itself has sent. If there are none, it returns the trials from the relay's address.
func OwnQueries(queries []*adminv1.RelayQuery) []*adminv1.RelayQuery {
	if !AskedItself(queries) {
		return queries
	}
	return slices.DeleteFunc(slices.Clone(queries), (*adminv1.RelayQuery).GetTrial)
}

// The types of queries, as `leasehold query` calls them.
const (
	ByAddress  = "address"
	ByClientID = "client-id"
	ByRelayID  = "relay-id"
	ByLink     = "link-address"
	ByRemoteID = "remote-id"
	ByMAC      = "mac"
	ForAll     = "all"
)

// ListsLeases reports whether a relay gets all of its leases by this query. Other queries are about one customer, or ask for changes.
func ListsLeases(q *adminv1.RelayQuery) bool {
	return q.GetType() == ByRelayID || (q.GetType() == ByLink && !AsksForChanges(q)) || q.GetType() == ForAll
}

// AsksForChanges reports whether a query asks only for the changes on a link within a span of time. `leasehold routes` sends such queries every few
// seconds.
func AsksForChanges(q *adminv1.RelayQuery) bool { return q.GetType() == ByLink && q.GetNarrowed() }

// HideCustomer removes from a query what it says about a customer.
func HideCustomer(q *adminv1.RelayQuery) {
	if ListsLeases(q) || AsksForChanges(q) {
		return
	}
	q.Value = ""
	if q.GetStatus() == dhcpv6.StatusNotConfigured.String() { // its text repeats the address
		q.Reason = ""
	}
}
