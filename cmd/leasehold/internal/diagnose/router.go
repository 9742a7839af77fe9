package diagnose

import "time"

// The rules about a router that has the file of `leasehold routes`. doctor checks all of them there, and the service those with an alert.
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
	RoutesDiverted    = "routes-diverted"
	RoutesNoRelay     = "routes-no-relay"
	RoutesUnlisted    = "routes-unlisted"
	RoutesNoCarrier   = "routes-no-carrier"
)

// byRouter reports whether `leasehold routes` exports the rule's findings. No node checks such a rule, and yet it has an alert.
func (r *Rule) byRouter() bool { return r.Find == nil && r.Alert > 0 }

func routerRules() []Rule {
	return []Rule{{
		ID: RoutesUnanswered, About: Machine, Severity: Critical, Alert: 2 * time.Minute,
		Means:  "No server of routes.yaml gives a complete answer to this router's query for a link.",
		Effect: "New customers get no route. The routes that exist stay, unless grace in routes.yaml limits that.",
		Cure:   "Check servers, servers_vrf and tls in routes.yaml, and that the servers allow bulk leasequery from this router's address, on TCP port 547.",
	}, {
		ID: RoutesForwarding, About: Machine, Severity: Critical, Alert: time.Minute,
		Means:  "This router does not forward IPv6.",
		Effect: "Customers are offline, with or without routes.",
		Cure:   "Turn forwarding on, and put the setting into a file in /etc/sysctl.d.", Commands: []string{"sysctl net.ipv6.conf.all.forwarding=1"},
	}, {
		ID: RoutesDiffer, About: Machine, Severity: Critical,
		Means: "This router's routes differ from the leases. It is a warning while the unit leasehold-routes runs: without a subscription, " +
			"routes are up to ten seconds behind, or poll_interval if the server cannot tell changes.",
		Effect:   "Customers have no route, or their traffic goes to the wrong place.",
		Cure:     "Start the service. If it runs, its log says which routes the kernel refuses.",
		Commands: []string{"systemctl enable --now leasehold-routes", "leasehold routes --once --dry-run"},
	}, {
		ID: RoutesNoCarrier, About: Machine, Severity: Warning, Alert: 2 * time.Minute,
		Means:  "An interface of this router has customers, and no carrier.",
		Effect: "These customers are offline, unless another router serves their link.",
		Cure:   "Check the cable, and the device at its other end.",
	}, {
		ID: RoutesNoRelay, About: Machine, Severity: Warning, Alert: 2 * time.Minute,
		Means:  "No DHCPv6 relay runs on this router: nothing listens on UDP port 547.",
		Effect: "New customers get no lease, and the others go offline when their leases run out.",
		Cure:   "Start the relay program. If it ends again, its log says why.", Commands: []string{"systemctl status dhcp6-relay"},
	}, {
		ID: RoutesDiverted, About: Machine, Severity: Warning, Alert: 2 * time.Minute,
		Means:  "A delegated prefix has its route, but the kernel sends its packets elsewhere, or drops them: another route or a routing rule wins.",
		Effect: "These customers are offline, unless the other way leads to them too.",
		Cure:   "Delete the other route or the rule. If it is meant, add the prefix to findings.silence in routes.yaml.",
	}, {
		ID: RoutesUnlisted, About: Machine, Severity: Warning, Alert: 2 * time.Minute,
		Means:  "This router relays for customers on an interface that does not match interfaces in routes.yaml, and nothing else routes their prefixes there.",
		Effect: "These customers have leases, and no route.",
		Cure:   "Add the interface to interfaces in routes.yaml, and restart the service.", Commands: []string{"systemctl restart leasehold-routes"},
	}, {
		ID: RoutesUnplaced, About: Machine, Severity: Warning, Alert: 5 * time.Minute,
		Means:  "This router cannot find the interface or the next hop of a delegated prefix or a leased address, or the kernel refuses its route. It is a note if the customer has hung up.",
		Effect: "These customers have no route.",
		Cure:   "Each reason has its own cure, which `leasehold doctor` prints on the router.",
	}, {
		ID: RoutesKept, About: Machine, Severity: Warning, Alert: 15 * time.Minute,
		Means:  "This router has routes that no lease confirms, and nothing shows that their leases have ended.",
		Effect: "The routes stay at least until their leases would have ended. If the servers hide or lack the leases of a link, new customers there get no route.",
		Cure: "Each reason has its own cure, which `leasehold doctor` prints on the router. " +
			"To remove a route that is known to be wrong, stop the service, and delete the route and the state file. If a link was renumbered, first give it its old address back, or its routes are lost.",
	}, {
		ID: RoutesOverdue, About: Machine, Severity: Warning, Alert: 5 * time.Minute,
		Means:  "The servers extend leases of this router that have run out, because they have no news from the DHCP server.",
		Effect: "The routes stay, unless the cluster has a grace time. New customers get no route, and a prefix that another customer gets keeps its old route.",
		Cure:   "On a node, find the source that has overdue leases. Start or repair its agent.", Commands: []string{"leasehold sources"},
	}, {
		ID: RoutesNeighbours, About: Machine, Severity: Warning, Alert: 5 * time.Minute,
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
		Effect: "None if the customer's router is off. If it has come back with another link-local address, and this router has not seen the DHCP server's reply, the customer is offline until it renews.",
		Cure:   "If the customer's router is on, let it renew its lease.",
	}, {
		ID: RoutesLinkUnknown, About: Machine, Severity: Note, Alert: 5 * time.Minute,
		Means:  "The servers do not know a link of this router. It is critical if they know none, or if the router has none.",
		Effect: "Customers on this link get no routes. An uplink has no customers.",
		Cure:   "Let interfaces in routes.yaml match only the customer interfaces. Each needs a global address in a subnet of the DHCP server.",
	}}
}
