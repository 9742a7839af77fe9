// Package ui is the command `leasehold ui` and its web pages. It is a client of the cluster, changes nothing, and has no rule of its own:
// it shows the findings and steps of package diagnose, the records of package relays and the results of package search.
//
// Each page is one value of the type page, which is written as HTML, JSON or CSV.
package ui
