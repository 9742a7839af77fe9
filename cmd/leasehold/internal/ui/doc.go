// Package ui implements `leasehold ui` and its web pages. It is a read-only client of the cluster and has no diagnostic rules. It shows the problems and
// advice from package diagnose, the records of package node/relays, and the results of package node/search. Those packages decide which clients are one
// customer, and which leases are behind a relay. This package never does.
//
// Each page is one value of the type page, which is rendered as HTML, JSON or CSV.
package ui
