// Package health is a node's HTTP server for monitoring and load balancers. It serves /livez (the process is running), /readyz (whether relays
// may query this node, and if not, why), /readyz/watch (a stream of the changes of /readyz), /metrics, and optionally profiles.
//
// The result of /readyz decides which node gets a virtual IP address. So /readyz reports "not ready" as soon as the node knows that relays
// should not query it. A short election does not make the node "not ready". A program that must react immediately reads /readyz/watch instead
// of polling /readyz.
package health
