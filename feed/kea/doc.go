// Package kea is the feed.Source for ISC Kea's DHCPv6 and DHCPv4 servers, from release 2.2 to 3.3. For DHCPv6, Kea 2.2 writes lease files of
// schema 4.0 (17 columns, relay data under ISC.relays), and Kea 3.3 of schema 5.0 (18 columns, ISC.relay-info).
//
// To follow a running Kea, make a Server with NewServer, run its Serve, and pass the Server to feed.New. It reads the lease file, the pushes of
// the HA hook and the pages of the command API, if ServerConfig names them. A Memfile reads the lease files only once.
//
// A line that cannot be read is reported as a *LineError and counted. It affects nothing else. LineError, Control and ReadConfig are exported
// here for other programs; their code is in the internal packages.
//
// DESIGN.md describes how Kea writes its leases, and when a lease that Kea does not list any more has ended.
package kea
