package proof

// IsWipe reports whether the deletions from a lease database are so many that they are treated as a loss of data, and not as normal ends of leases. The
// parameter left is the number of remaining leases. Some leases may remain even after a wipe, because the server continues to grant leases. Nodes store the
// result, so a change of this rule needs a new format level.
func IsWipe(deleted, left int) bool {
	const fewest, share = 3, 9 // one customer may have two leases
	return deleted >= fewest && deleted > share*left
}
