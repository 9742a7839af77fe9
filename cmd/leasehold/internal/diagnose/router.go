package diagnose

// The rules whose findings doctor makes on a router that has the file of `leasehold routes`.
const (
	RoutesUnanswered  = "routes-unanswered"
	RoutesLinkUnknown = "routes-link-unknown"
	RoutesDiffer      = "routes-differ"
	RoutesUnplaced    = "routes-unplaced"
	RoutesKept        = "routes-kept"
	RoutesOverdue     = "routes-overdue"
	RoutesSilent      = "routes-silent"
	RoutesForwarding  = "routes-forwarding"
	RoutesNeighbours  = "routes-neighbours"
	RoutesNetworkd    = "routes-networkd"
)

func routerRules() []Rule {
	return []Rule{{
		ID: RoutesUnanswered, About: Machine, Severity: Critical,
		Means:  "No server of routes.yaml answers this router's query for a link.",
		Effect: "New customers get no route. The routes that exist stay until their leases would have ended.",
		Cure:   "Check servers and tls in routes.yaml, and that the servers allow bulk leasequery from this router's address, on TCP port 547.",
	}, {
		ID: RoutesForwarding, About: Machine, Severity: Critical,
		Means:  "This router does not forward IPv6.",
		Effect: "Customers are offline, with or without routes.",
		Cure:   "Turn forwarding on, and put the setting into a file in /etc/sysctl.d.", Commands: []string{"sysctl net.ipv6.conf.all.forwarding=1"},
	}, {
		ID: RoutesDiffer, About: Machine, Severity: Critical,
		Means: "This router's routes differ from the leases. It is a warning while the unit leasehold-routes runs: without a subscription, " +
			"routes are up to poll_interval behind.",
		Effect:   "Customers have no route, or their traffic goes to the wrong place.",
		Cure:     "Start the service. If it runs, its log says which routes the kernel refuses.",
		Commands: []string{"systemctl enable --now leasehold-routes", "leasehold routes --once --dry-run"},
	}, {
		ID: RoutesUnplaced, About: Machine, Severity: Warning,
		Means:  "This router cannot find the interface or the next hop of a delegated prefix.",
		Effect: "These customers have no route.",
		Cure:   "Let the DHCP server store relay data. If interfaces share an address, set interface_ids in routes.yaml; behind further relays, further_links.",
	}, {
		ID: RoutesKept, About: Machine, Severity: Warning,
		Means:  "This router has routes that no lease confirms, and nothing shows that their leases have ended.",
		Effect: "The routes stay until their leases would have ended. If the servers hide or lack the leases of a link, new customers there get no route.",
		Cure: "Check that this router's stanza in the policy has all its links, and that the agents run. " +
			"To remove a route that is known to be wrong, stop the service, and delete the route and the state file.",
		Commands: []string{"leasehold policy get", "leasehold sources"},
	}, {
		ID: RoutesOverdue, About: Machine, Severity: Warning,
		Means:  "The servers extend leases of this router that have run out, because they have no news from the DHCP server.",
		Effect: "The routes stay for the cluster's grace time. New customers get no route, and a prefix that another customer gets keeps its old route.",
		Cure:   "On a node, find the source that has overdue leases. Start or repair its agent.", Commands: []string{"leasehold sources"},
	}, {
		ID: RoutesNeighbours, About: Machine, Severity: Warning,
		Means:  "The kernel's neighbour table has room for fewer than two entries a route: a customer needs one for each of its addresses on the link.",
		Effect: "When the table is full, the kernel drops packets to customers that are not in it.",
		Cure:   "Raise the limits, and put the settings into a file in /etc/sysctl.d.",
	}, {
		ID: RoutesNetworkd, About: Machine, Severity: Warning,
		Means:  "systemd-networkd manages a customer interface, and removes the routes of other programs when it configures one.",
		Effect: "Customers lose packets until `leasehold routes` has installed the routes again.",
		Cure:   "Set ManageForeignRoutes=no in the section [Network] of /etc/systemd/networkd.conf, and restart systemd-networkd.",
	}, {
		ID: RoutesSilent, About: Machine, Severity: Note,
		Means:  "The next hop of a route does not answer neighbour solicitations.",
		Effect: "None if the customer's router is off. If it has come back with another link-local address, Kea keeps the old one until the next renewal, and the customer is offline.",
		Cure:   "If the customer's router is on, let it renew its lease.",
	}, {
		ID: RoutesLinkUnknown, About: Machine, Severity: Note,
		Means:  "The servers do not know a link of this router. It is critical if they know none, or if the router has none.",
		Effect: "Customers on this link get no routes. An uplink has no customers.",
		Cure:   "Let interfaces in routes.yaml match only the customer interfaces. Each needs a global address in a subnet of the DHCP server.",
	}}
}
