package cluster

import (
	"fmt"
	"time"
)

// diskPatience is the least time for which no write may end before the disk counts as stalled. A disk that is only slow ends writes, but
// on a busy machine one write can take longer than a short election timeout.
const diskPatience = 2 * time.Second

// DiskStalled returns an error while writes to the node's log wait, and none has ended for two election timeouts, at least 2 s. Raft hangs
// in such a write, so its state is out of date. The node is then not ready, sends nothing as leader, and knows no leader.
func (n *Node) DiskStalled() error {
	if n.voting.Load() == nil { // the storage may not be open yet
		return nil
	}
	if stalled := n.storage.Stalled(); stalled > max(diskPatience, 2*n.cfg.ElectionTimeout) {
		return fmt.Errorf("no write to the disk has ended for %v", stalled.Round(time.Second))
	}
	return nil
}
