// Package agent implements `leasehold feed`. It runs the agents that send the leases of DHCP servers to a cluster: either all
// agents of a configuration file, or one agent for a single import. Each agent is a feed.Agent.
package agent
