package upstream

// lossMargin is a safety margin, in seconds. A lease that the server reports again proves the end of a missing lease only if it is newer by more than this
// margin. The margin is needed because a failed server does not always lose exactly the newest leases: its partner may have received them in another
// order.
const lossMargin = 5

// released returns the bindings that are missing from the resync and have certainly ended. The cluster decides about the other missing bindings. The
// cluster has less information, and may keep them until they expire.
//
// A run is one connection of a subscription, or one bulk answer. The server loses no leases during a run. Among the transactions that a run was the first
// to report, proofs holds the newest that the server has now repeated unchanged. Any lease that the server has lost is newer than that transaction. So a
// missing binding of the same run that is older has ended. A repeated binding of a later run proves nothing: its client may have got it after the loss.
//
// Nothing proves that the newest bindings have ended, even if they belong to only one client: a failed server may lose just those.
func (t *table) released(resync uint32, proofs map[uint32]int64) (places []bindingKey) {
	for p, e := range t.entries {
		if e.resync != resync && e.last+lossMargin < proofs[e.run] {
			places = append(places, p)
		}
	}
	return places
}
