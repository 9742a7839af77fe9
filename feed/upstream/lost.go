package upstream

// lossMargin is how many seconds newer a repeated lease must be than a missing lease, to prove that the server has not lost the missing one. A
// failed server does not always lose exactly the newest leases: its partner may have received them in another order.
const lossMargin = 5

// released returns the bindings that the resync lacks, and that this source can prove to have ended. The cluster decides about the other
// missing bindings. It knows less, and may keep them until they expire.
//
// A run is one connection of a subscription, or one bulk answer. The server loses nothing during a run. For each run, proofs has the newest
// transaction that this run reported first, and that the server has now repeated unchanged. If the server has lost leases since then, they are
// newer than that transaction. So an older missing binding of the run has ended. A repeated binding of a later run proves nothing: its client
// may have got it after the loss.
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
