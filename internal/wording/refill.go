package wording

// Refill is the cure for a DHCP server that has lost leases. It names no source, because after a migration the server also has leases of a
// former one.
const Refill = "Give the server its leases back, or wait. For Kea, follow the steps in docs/maintenance.md: leasehold export --kea-config FILE"
