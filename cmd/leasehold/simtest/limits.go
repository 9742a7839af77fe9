package simtest

import "time"

// This file has the times that the judges allow. Each names the place where the manual states it.

// docs/failures.md, How soon a change arrives.
const (
	// promptly is how long a change may take from a server to the cluster, and again from the cluster to a router.
	promptly = 3 * time.Second
	// syncsOfAChange is for how many syncs of a slow disk a change may wait in addition, and syncsOfFailover the same for a failover.
	syncsOfAChange, syncsOfFailover = 20, 60
	// restart is how long the others may take to do without a node whose process has ended.
	restart = 5 * time.Second
	// failover is the same for a node that has fallen silent. It is also the time to find a majority that has returned.
	failover = 20 * time.Second
	// halfLineFailover is the same for a node that accepts connections: it is frozen, or its line half works.
	halfLineFailover = time.Minute
	// activeTimeout is how long a subscriber stays at a frozen node: ACTIVE_LQ_RCV_TIMEOUT of RFC 7653.
	activeTimeout = 2 * time.Minute
)

const (
	// maxStaleness is how old a complete answer may be: read.max_staleness (docs/reference/configuration.md), and a second for the query.
	maxStaleness = 11 * time.Second
	// offerTime is how long an agent may take to bring a change into every complete answer after an outage: maxStaleness, and its pause between two
	// attempts (docs/failures.md, After the outage).
	offerTime = maxStaleness + 4*time.Second
	// askPause is how often an agent asks Kea for its subnets and its partner (docs/kea.md).
	askPause = 10 * time.Second
	// linkDelivery is how long an agent may take to bring a new subnet of Kea into every complete answer.
	linkDelivery = askPause + offerTime
	// longestRefusal is how long a node may wait for a leader before it gives partial answers (docs/failures.md, Partial answers).
	longestRefusal = 20 * time.Second
	// slowestDisk is the longest time for a sync with which a node counts as well (docs/requirements.md).
	slowestDisk = 500 * time.Millisecond
	// lateExpiry is by how much a lease may end late (docs/lease-ends.md, Overdue leases).
	lateExpiry = 20 * time.Second
	// keptEnds is for how long nodes report ended leases: active.catch_up, less a keepalive (docs/relays.md, Subscriptions).
	keptEnds = 9 * time.Minute
	// longestWatch is how long a source counts as watched after its last agent has gone: 5 s after the leader has missed it for 2 s
	// (docs/failures.md, While no agent watches).
	longestWatch = 7*time.Second + roundingSlack
	// leaderStep is how far a new leader may move cluster time towards the clocks of the nodes (docs/failures.md, Wrong clocks).
	leaderStep = 10 * time.Second
	// roundingSlack is by how much a lease may end early, because servers and answers have whole seconds.
	roundingSlack = 3 * time.Second
)
