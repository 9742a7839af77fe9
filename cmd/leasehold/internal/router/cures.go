package router

import "github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"

const cureKeepAddress = "Let the network manager keep addresses without a carrier: step 4 of docs/routes.md."

// cureOf says what to do about the prefixes that have a problem with the cause.
func cureOf(cause table.Cause) (cure string, commands []string) {
	switch cause {
	case table.NoRelayData:
		return "Let the DHCP server store relay data: in Kea, set store-extended-info; for ISC dhcpd, see docs/isc-dhcpd.md. A lease gets it at its next renewal.", nil
	case table.WrongLease:
		return "Correct the DHCP server's pool or reservation, or the relay that wrote the peer-address. Then end the lease.", nil
	case table.NoAddress:
		return "Give the customers' interface its address back. A renumbered link needs its old address until all customers have renewed. " + cureKeepAddress, []string{"ip -6 -brief address"}
	case table.NoInterface:
		return "Create the interface, or correct interface_ids in routes.yaml. If it was removed on purpose, wait until its leases end.", nil
	case table.NotListed:
		return "Add the interface to interfaces in routes.yaml, and restart the service.", nil
	case table.UnclearInterface:
		return "If the interface has lost its address, give it back. " +
			"Else let the relay write a fixed Interface-Id for each interface, and say in interface_ids of routes.yaml what each means.", nil
	case table.InterfaceDown:
		return "Set the interface up. If it is down on purpose, wait until its leases end.", []string{"ip -brief link"}
	case table.UpstreamRelay:
		return "If relays are between this router and the DHCP server, set upstream_relays in routes.yaml. Else give the interface its address back.", nil
	case table.FurtherRelay:
		return "If the relay is yours, add its link and its interface to further_links in routes.yaml. Else drop relay messages on that interface.", nil
	case table.NoPeer:
		return "Let the PPP server give each session its peer's link-local address, as in `fe80::1 peer fe80::1:3`.", []string{"ip -6 address"}
	case table.SessionOver:
		return "Nothing, while these customers stay away. If the interface is no session, give it its address back.", nil
	case table.NoProof:
		return "The route comes when the client next renews its lease or dials in, if the service sees the server's reply. " +
			"For that it must run, with the capability CAP_NET_RAW, and the uplink must not be in interfaces. " +
			"If the DHCP server replaces client-ids, or the relay runs elsewhere, set up subscriber_addresses. See An address for each subscriber in docs/ppp.md.", nil
	case table.Reassigned:
		return "The route comes when the cluster has the new lease. Start the DHCP server's agent. On a node:", []string{"leasehold doctor"}
	case table.NotInAnswer:
		return "Check that this router's stanza in the policy has all its links, and that the agents run. " +
			"To remove a route that is known to be wrong, stop the service, and delete the route and the state file. If a link was renumbered, first give it its old address back, or its routes are lost.", []string{"leasehold policy get", "leasehold sources"}
	case table.UnknownLink:
		return "Give the interface an address in a subnet of the DHCP server, and correct further_links in routes.yaml.", []string{"leasehold links"}
	case table.KernelRefuses:
		return "Remove what the kernel names, such as another program's route with the same metric. The service tries again every 10 s.", nil
	}
	return "", nil
}
