package notready

// Headers of a node's answers at /readyz and /readyz/watch.
const (
	// ListensHeader is sent once for each IP address at which the node listens for relays. :: and 0.0.0.0 mean all addresses of that family.
	ListensHeader = "Leasehold-Listens"
	// LeaseHeader carries the setting raft.leader_lease, such as "600ms". A leader steps down if it has no contact with a majority for longer than this.
	LeaseHeader = "Leasehold-Leader-Lease"
)
