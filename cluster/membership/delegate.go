package membership

import "github.com/hashicorp/memberlist"

// delegate implements memberlist.Delegate: it gives memberlist this node's metadata.
type delegate Gossip

// NodeMeta returns the metadata that this node announces by gossip.
func (d *delegate) NodeMeta(int) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.meta
}

// NotifyMsg handles a message in which a peer reports a node of another cluster.
func (d *delegate) NotifyMsg(b []byte) { d.directory.hearOf(b) }

// GetBroadcasts returns nil: nodes send no broadcasts besides those of memberlist.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState returns nil: nodes add no data to memberlist's state exchange.
func (d *delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState does nothing: nodes add no data to memberlist's state exchange.
func (d *delegate) MergeRemoteState([]byte, bool) {}

// conflicts logs a warning when two nodes use the same id.
type conflicts Gossip

// NotifyConflict reports that a node of a known id gossips from another address: it moved, or a data directory was copied.
func (c *conflicts) NotifyConflict(existing, other *memberlist.Node) {
	c.cfg.Logger.Warn("two addresses gossip with one node id; the node has just moved, or its data directory was copied", "id", existing.Name,
		"known", existing.Address(), "new", other.Address())
}
