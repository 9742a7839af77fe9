// Package ui implements `leasehold ui` and its web pages. It is a read-only client of the cluster and has no diagnostic rules. It shows the
// problems that package diagnose detects and the advice for them, the records of package node/relays, and the results of package
// node/search. So it never decides who is one customer, or which leases are behind a relay.
//
// Each page is one value of the type page, which is rendered as HTML, JSON or CSV.
package ui
