package simtest

import "time"

// This file has the time limits that the judges apply. The comments name the place where the manual states each limit.

// These limits are from docs/failures.md, section "How soon a change arrives".
const (
	// promptly is how long a change may take from a server to the cluster, and again from the cluster to a router.
	promptly = 3 * time.Second
	// syncsOfAChange is the extra time that a change may take with a slow disk, as a number of disk syncs. syncsOfFailover is the extra time that a
	// failover may take, in the same unit.
	syncsOfAChange, syncsOfFailover = 20, 60
	// restart is how long the other programs may need to continue their work after a node's process has ended.
	restart = 5 * time.Second
	// failover is how long the other programs may need to continue their work after a node has stopped answering. It is also how long they may need to
	// find a majority that is back after an outage.
	failover = 20 * time.Second
	// halfLineFailover is how long a failover may take if the failed node still accepts connections. Such a node is frozen, or its network path works
	// only in part.
	halfLineFailover = time.Minute
	// activeTimeout is how long a subscriber waits for a frozen node before it tries another node. This is ACTIVE_LQ_RCV_TIMEOUT of RFC 7653.
	activeTimeout = 2 * time.Minute
)

const (
	// maxStaleness is how old the data of a complete answer may be. It is read.max_staleness (docs/reference/configuration.md) plus one second for the query.
	maxStaleness = 11 * time.Second
	// offerTime is how long it may take after an outage until an agent's change is in every complete answer. It is maxStaleness plus the agent's pause
	// between two attempts to connect (docs/failures.md, After the outage).
	offerTime = maxStaleness + 4*time.Second
	// askPause is how often an agent asks Kea for its subnets and its partner (docs/kea.md).
	askPause = 10 * time.Second
	// linkDelivery is how long it may take until every complete answer reflects a subnet that was added to Kea.
	linkDelivery = askPause + offerTime
	// longestRefusal is how long a node may wait for a leader before it gives partial answers (docs/failures.md, Partial answers).
	longestRefusal = 20 * time.Second
	// slowestDisk is the longest time that a disk sync may take. A node with a slower disk is not treated as healthy (docs/requirements.md).
	slowestDisk = 500 * time.Millisecond
	// lateExpiry is how long the cluster may keep a lease after the lease has expired (docs/lease-ends.md, Overdue leases).
	lateExpiry = 20 * time.Second
	// keptEnds is how long after the end of a lease the nodes still report that end to a subscriber that reconnects. It is active.catch_up minus one
	// keepalive interval (docs/relays.md, Subscriptions).
	keptEnds = 9 * time.Minute
	// longestWatch is how long the cluster may still treat a source as watched after the source's last agent has gone. The leader needs 2 s to notice
	// that the agent is gone, and the watch lasts 5 s more (docs/failures.md, While no agent watches).
	longestWatch = 7*time.Second + roundingSlack
	// leaderStep is how far a new leader may move cluster time towards the clocks of the nodes (docs/failures.md, Wrong clocks).
	leaderStep = 10 * time.Second
	// roundingSlack is the tolerance for a lease that ends too early. It is needed because servers and answers give times in whole seconds.
	roundingSlack = 3 * time.Second
)
