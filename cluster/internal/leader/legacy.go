package leader

import (
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// This file serves only format levels below 12, which a cluster has during an upgrade from an old release.

// toAwaitWithoutList decides what a new leader waits for while the log cannot list single sources. Clients have renewed most leases that ran
// out during an outage. If the leader ended them, relays would withdraw the routes of customers who are online. So it waits for their agents
// as after a restore, although that holds up all reads.
func (s *sources) toAwaitWithoutList(now binding.Time, at time.Duration) awaited {
	return s.toAwaitOfAgents(now, at, nil)
}

// explainOutage returns the reason for that wait.
func explainOutage(names string) string {
	return "leases of " + names + " ran out while there was no leader; their agents may not have reported all renewals yet"
}
