package wording

// Refill is the advice for an operator whose DHCP server has lost leases. The export command in this advice is not limited to one source. After a migration,
// some of the server's leases are stored under the name of a former source.
const Refill = "Give the server its leases back, or wait. For Kea, follow the steps in docs/maintenance.md: leasehold export --kea-config FILE"
