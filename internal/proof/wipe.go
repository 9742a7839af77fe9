package proof

// IsWipe reports whether so many leases were deleted from a database, while so many are left, that this counts as a loss of data, and not as the end
// of these leases. Some may be left, because the server goes on giving leases. Nodes store the result, so a change needs a new format level.
func IsWipe(deleted, left int) bool {
	const fewest, share = 3, 9 // one customer may have two leases
	return deleted >= fewest && deleted > share*left
}
