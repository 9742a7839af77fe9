// Package pages repeatedly reads all leases of a running Kea with the command lease6-get-page or lease4-get-page, and reports each list as a
// resync. It uses the connection of package control.
package pages
