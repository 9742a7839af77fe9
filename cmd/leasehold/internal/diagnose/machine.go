package diagnose

// The rules whose findings only doctor can make, on the machine where it runs.
const (
	ClusterUnreachable = "cluster-unreachable"
	NotRunning         = "not-running"
	PortTaken          = "port-taken"
	ConfigError        = "config-error"
	ConfigWarning      = "config-warning"
	AgentNotReady      = "agent-not-ready"
	NotChecked         = "not-checked"
)

// EffectRoutesStopped is the effect of NotRunning on a router.
const EffectRoutesStopped = "New customers get no route. The routes that exist stay, also after their leases have ended."

func machineRules() []Rule {
	return []Rule{{
		ID: ClusterUnreachable, About: Cluster, Severity: Critical,
		Means:  "No node answers this machine.",
		Effect: "Not known. If no node runs, relays get no answers.",
		Cure:   "Run `leasehold doctor` on a node, or name the nodes with --cluster.",
	}, {
		ID: ConfigError, About: Machine, Severity: Critical,
		Means:  "The file of this machine's node, agent or `leasehold routes` has an error, or names a file that cannot be used.",
		Effect: "The program does not start, and refuses a reload.",
		Cure:   "Correct the file.",
	}, {
		ID: PortTaken, About: Machine, Severity: Critical,
		Means:  "Another program has a port of this machine's node, or the machine lacks its address.",
		Effect: "The node cannot start.",
		Cure:   "Stop the other program, or change the address. If a DHCP server has UDP port 547, set udp.enabled: false.", Commands: []string{"ss -lntup"},
	}, {
		ID: NotRunning, About: Machine, Severity: Critical,
		Means:  "This machine has the file of a node, an agent or `leasehold routes`, but the program does not answer.",
		Effect: "Relays get no answers from this node, or miss this agent's leases. On a router, new customers get no route.",
		Cure:   "Start it. If it ends again, its log says why.",
	}, {
		ID: AgentNotReady, About: Machine, Severity: Warning,
		Means: "This machine's agent runs, but cannot read its DHCP server or does not reach the cluster.", Effect: effectMissedLeases,
		Cure: "Read the agent's log.", Commands: []string{"journalctl -u leasehold-feed -p warning"},
	}, {
		ID: ConfigWarning, About: Machine, Severity: Note,
		Means:  "`leasehold config check` has a warning about a configuration file of this machine.",
		Effect: "A setting may not do what you expect.",
		Cure:   "Look at that key.",
	}, {
		ID: NotChecked, About: Machine, Severity: Note,
		Means:  "doctor could not check something.",
		Effect: "Not known.",
		Cure:   "To check everything, run doctor as root on each machine, and once with the certificate of an operator.",
	}}
}
