package ingestv1

// Reasons in the ErrorInfo of an INVALID_ARGUMENT that refuses a whole session. The feeder must not go on without the refused changes: the end of
// its full statement would end the source's leases.
const (
	RefusalOtherFamily  = "OTHER_FAMILY"  // the source has leases or links of the other address family
	RefusalNeedsUpgrade = "NEEDS_UPGRADE" // the cluster does not take IPv4 yet
)

// NeedsUpgrade says what to do if a cluster does not take IPv4.
const NeedsUpgrade = "this cluster cannot store IPv4 leases yet: upgrade all its nodes. `leasehold status` shows their versions and the format level, " +
	"which must be 9 or higher"
