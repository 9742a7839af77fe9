// Package kea is the feed.Source for ISC Kea's DHCPv6 and DHCPv4 servers, from release 2.2 to 3.3. For DHCPv6, Kea 2.2 writes lease files of
// schema 4.0 (17 columns, relay data under ISC.relays), and Kea 3.3 of schema 5.0 (18 columns, ISC.relay-info).
//
// To follow a running Kea, create a Server with NewServer, run Server.Serve, and pass the Server to feed.New. ServerConfig selects the Server's
// inputs: the lease file, the lease updates that Kea's HA hook sends ("pushes"), and the lease lists of the command API. A Memfile reads the
// lease files only once.
//
// A line that cannot be read is reported and counted. It affects nothing else.
//
// DESIGN.md describes the internal packages, how to add an input, and how the source decides whether a missing lease has ended.
package kea
