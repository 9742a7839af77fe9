package record

import "github.com/leasehold/leasehold/feed"

// Setup is what Kea's configuration says about the other servers that may give leases of its pools, and about its lease times.
type Setup struct {
	Known     bool // the configuration could be read
	Partner   bool // Kea's HA hook has a partner that serves clients too
	NoUpdates bool // Kea's HA hook sends no lease updates

	Name     feed.ServerName
	Database uint64 // see feed.Proof; 0: the leases are in no SQL database

	Unstored string // see feed.Condition

	LongestLease uint32 // see feed.Statement
}
