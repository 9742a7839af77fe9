// Package netlab simulates a network of hosts for tests. Each host is a network namespace with one interface, on a bridge that
// all hosts of the lab share. Real processes run on the hosts, and the test itself can connect and listen there. Each link can be
// cut, in one direction or in both.
//
// The processes on a host end when the lab is removed, or when the test process exits or is killed. A killed test cannot remove its
// namespaces, so the next test removes them. The lab never touches the machine's network: the bridge is in a separate namespace
// too.
//
// The package needs Linux, root, and the programs ip (iproute2) and nft (nftables). If one of these is missing, New skips the test.
package netlab
