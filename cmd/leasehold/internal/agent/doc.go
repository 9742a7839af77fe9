// Package agent implements `leasehold feed`. It runs the agents that feed a cluster from DHCP servers: those of a configuration file, or one
// for a single import. The agent itself is a feed.Agent.
package agent
