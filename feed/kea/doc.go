// Package kea is the feed.Source for ISC Kea's DHCPv6 server, from release 2.2 (lease files of schema 4.0, 17 columns, relay data under
// ISC.relays) to 3.3 (schema 5.0, 18 columns, ISC.relay-info).
//
// To follow a running Kea, make a Server with NewServer, run its Serve, and give it to feed.New. It reads the lease file, the pushes of the
// HA hook and the pages of the command API, as far as ServerConfig names them. A Memfile reads the lease files only once.
//
// A line that cannot be read is reported as a *LineError and counted. It affects nothing else. LineError, Control and ReadConfig are here
// for other programs; their code is in the internal packages.
//
// DESIGN.md says how Kea writes its leases, and when a lease that it no longer lists has ended.
package kea
