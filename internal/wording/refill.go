package wording

import "github.com/leasehold/leasehold/internal/shell"

// Refill is the cure for a source whose DHCP server has lost leases.
func Refill(source string) string {
	return "Give the server its leases back (docs/maintenance.md), or wait. For Kea, this writes them: " + shell.Command("leasehold export --kea-config FILE --source %s", source)
}
