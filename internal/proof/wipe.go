package proof

// IsWipe reports whether the deletions from a database count as a loss of data, and not as the ends of leases. A wipe may leave some leases, because
// the server goes on giving leases. Nodes store the result, so a change of this rule needs a new format level.
func IsWipe(deleted, left int) bool {
	const fewest, share = 3, 9 // one customer may have two leases
	return deleted >= fewest && deleted > share*left
}
