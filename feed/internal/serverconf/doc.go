// Package serverconf has what the readers of Kea's and dhcpd's configurations share.
package serverconf
