package wording

// Refill is the advice for an operator whose DHCP server has lost leases. Its export command selects no source, because a server that was migrated also
// has the leases of its former source.
const Refill = "Give the server its leases back, or wait. For Kea, follow the steps in docs/maintenance.md: leasehold export --kea-config FILE"
