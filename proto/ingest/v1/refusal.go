package ingestv1

// Reasons in the ErrorInfo of an INVALID_ARGUMENT error that refuses a whole session. The feeder must not skip the refused changes and
// continue: the end of its resync would then end the source's leases.
const (
	RefusalOtherFamily = "OTHER_FAMILY" // the source has leases or links of the other address family
	RefusalHasAgent    = "HAS_AGENT"    // a command began a resync with the flag "all", which would end the leases that the source's agents have sent
)
