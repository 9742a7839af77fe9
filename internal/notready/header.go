package notready

// Headers of a node's answers at /readyz and /readyz/watch.
const (
	// ListensHeader is sent once for each IP address at which the node listens for relays. :: and 0.0.0.0 mean all of that family.
	ListensHeader = "Leasehold-Listens"
	// LeaseHeader is raft.leader_lease, such as "600ms": the longest delay that a leader outlasts.
	LeaseHeader = "Leasehold-Leader-Lease"
)
