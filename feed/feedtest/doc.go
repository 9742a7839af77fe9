// Package feedtest tests feeders with real DHCPv6 servers, their clients, and a cluster, each on a host of a netlab lab: ISC Kea with any
// configuration, clients on the link, behind a relay, and behind an LDRA and a relay, three nodes, and agents as processes of the built
// binary.
//
// The tests compare the leases of a server with those of the cluster, and read both without the code under test: Kea's answer to
// lease6-get-all, and the output of `leasehold bindings` and `leasehold query`. For ISC dhcpd and dnsmasq they run the files in
// deploy/examples, and compare with the results of simple reference readers of the lease files.
//
// For DHCPv4, ISC dhclient runs behind ISC dhcrelay, served by Kea, a failover pair of dhcpd, and dnsmasq. The answers of the nodes, and those
// of the servers that speak leasequery, are compared with the leases that the clients have.
//
// The tests are skipped if netlab cannot run, or if the servers' programs are not installed.
package feedtest
