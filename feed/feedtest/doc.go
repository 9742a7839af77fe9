// Package feedtest tests feeders with real DHCPv6 servers, real clients and a cluster. Each runs on a host of a virtual network (package
// netlab). The network has ISC Kea with any configuration, three nodes, and agents that run as processes of the built binary. Clients are on
// the server's link, behind a relay, or behind a lightweight relay (LDRA) and a relay.
//
// The tests compare the leases of a server with those of the cluster. They read both without the code under test: they use Kea's answer to
// lease6-get-all, and the output of `leasehold bindings` and `leasehold query`. For ISC dhcpd and dnsmasq they run the files in
// deploy/examples, and compare with the results of simple reference readers of the lease files.
//
// For DHCPv4, ISC dhclient runs behind ISC dhcrelay, served by Kea, a failover pair of dhcpd, and dnsmasq. The tests send leasequeries to the
// nodes, and to the DHCP servers that support leasequery. They compare the answers with the clients' leases.
//
// The tests are skipped if netlab cannot run, or if the servers' programs are not installed.
package feedtest
