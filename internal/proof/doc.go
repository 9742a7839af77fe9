// Package proof has the types with which agents prove that the cluster has all leases of their DHCP servers. The store judges the proofs, the
// ingest service collects them, and DHCPv4 leasequery waits for them before it answers "no lease".
// fsm/store/internal/source/DESIGN.md explains the rules.
package proof
