package ingestv1

// Reasons in the ErrorInfo of an INVALID_ARGUMENT error that refuses a whole session. The feeder must not skip the refused changes and
// continue: the end of its resync would then end the source's leases.
const (
	RefusalOtherFamily  = "OTHER_FAMILY"  // the source has leases or links of the other address family
	RefusalNeedsUpgrade = "NEEDS_UPGRADE" // the cluster does not accept IPv4 yet
	RefusalHasAgent     = "HAS_AGENT"     // a command's resync with all would end the leases of the source's agents
)

// NeedsUpgrade is the error message for operators if a cluster must be upgraded before it accepts IPv4 leases.
const NeedsUpgrade = "this cluster cannot store IPv4 leases yet: upgrade all its nodes. `leasehold status` shows their versions and the format level, " +
	"which must be 9 or higher"
