package serving

import (
	"fmt"
	"time"

	"github.com/leasehold/leasehold/internal/notready"
)

// Reasons is a set of reasons why a node is not ready. Unlike their texts, it changes only when a reason comes or goes.
type Reasons uint16

// The reasons, in the order in which they are reported. Package notready has their meanings.
const (
	diverged Reasons = 1 << iota
	draining
	disk
	restoring
	receiving
	stopping
	removed
	joining
	revoked
	isolated
	partialAnswers
	waiting
	noLeader
	replaying
	stale
)

func (r *Reasons) addIf(applies bool, reason Reasons) {
	if applies {
		*r |= reason
	}
}

// Explain returns a text for each reason. f is the facts from which they were decided.
func (r Reasons) Explain(f Facts) (texts []string) {
	for one := diverged; one <= stale; one <<= 1 {
		if r&one != 0 {
			texts = append(texts, explain(one, &f))
		}
	}
	return texts
}

func explain(one Reasons, f *Facts) string {
	switch one {
	case diverged:
		return notready.Diverged.Reason(f.Diverged.Error())
	case draining:
		return notready.Draining.Reason("the node is stopping")
	case disk:
		return notready.Disk.Reason(f.DiskStalled.Error())
	case restoring:
		return notready.Restoring.Reason("the newest snapshot is being read")
	case receiving:
		if f.SnapshotRead == f.SnapshotSize {
			return notready.Receiving.Reason("the leader's snapshot has arrived, and is being read")
		}
		return notready.Receiving.Reason(fmt.Sprintf("%d %% of the leader's snapshot of %.1f MB have arrived", 100*f.SnapshotRead/f.SnapshotSize, float64(f.SnapshotSize)/1e6))
	case stopping:
		return notready.Stopping.Reason("raft has ended")
	case removed:
		return notready.Removed.Reason("the node is no longer a member of the cluster")
	case joining:
		why := "the node is not a member of a cluster yet"
		if f.Unclear != "" {
			why += ": " + f.Unclear
		}
		return notready.Joining.Reason(why)
	case revoked:
		return notready.Revoked.Reason("the other nodes refuse this node's certificate")
	case isolated:
		return notready.Isolated.Reason("no majority of the voters answers this node")
	case partialAnswers:
		return notready.Partial.Reason("relays get the leases that this node has, and newer ones may be missing")
	case waiting:
		if f.HoldsReads != "" && f.Leads {
			return notready.Waiting.Reason(f.HoldsReads)
		}
		return notready.Waiting.Reason("the leader still waits until agents have reported everything")
	case noLeader:
		return notready.NoLeader.Reason("the node does not know who leads the cluster")
	case replaying:
		return notready.Replaying.Reason("the node has not caught up since it started")
	}
	return notready.Stale.Reason(fmt.Sprintf("the node was last known to be up to date %v ago", f.Age.Round(time.Millisecond)))
}
