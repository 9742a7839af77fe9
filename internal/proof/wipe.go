package proof

// IsWipe reports whether so many leases were deleted from a database that this is a loss of data, and not the normal end of these leases. The parameter
// left is the number of remaining leases. Some may remain even after a wipe, because the server continues to grant leases. Nodes store the result, so a
// change of this rule needs a new format level.
func IsWipe(deleted, left int) bool {
	const fewest, share = 3, 9 // one customer may have two leases
	return deleted >= fewest && deleted > share*left
}
