package replica

import (
	"fmt"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// ID returns the node's id.
func (rep *Replica) ID() string { return rep.identity().NodeID }

// ClusterID returns the id of the node's cluster, or "" until the node has become a member.
func (rep *Replica) ClusterID() string { return rep.identity().ClusterID }

// Place returns the node's own addresses and name.
func (rep *Replica) Place() contract.Place {
	return contract.Place{Raft: rep.cfg.RaftAddress, GRPC: rep.cfg.GRPCAddress, Name: rep.cfg.Name}
}

// HasState reports whether the node has a Raft log or a snapshot.
func (rep *Replica) HasState() bool { return rep.hasState.Load() }

// MarkHasState records that the node has a Raft log now, and reports whether that is new.
func (rep *Replica) MarkHasState() (isNew bool) { return !rep.hasState.Swap(true) }

// Removed reports whether the cluster has answered that this node was removed. That is final.
func (rep *Replica) Removed() bool { return rep.removed.Load() }

// MarkRemoved records that the node was removed, and reports whether that is new.
func (rep *Replica) MarkRemoved() (isNew bool) { return !rep.removed.Swap(true) }

func (rep *Replica) identity() storage.Identity {
	rep.idMu.Lock()
	defer rep.idMu.Unlock()
	return rep.id
}

// setIdentity changes and saves the identity.
func (rep *Replica) setIdentity(change func(*storage.Identity)) error {
	rep.idMu.Lock()
	defer rep.idMu.Unlock()
	id := rep.id
	change(&id)
	if id == rep.id {
		return nil
	}
	if err := storage.SaveIdentity(rep.cfg.DataDir, id); err != nil {
		return err
	}
	rep.id = id
	return nil
}

// SameCluster returns ErrWrongCluster if a peer's cluster id differs from this node's. An empty id matches any cluster.
func (rep *Replica) SameCluster(id string) error {
	if own := rep.ClusterID(); id != "" && own != "" && id != own {
		return fmt.Errorf("%w: the peer belongs to cluster %s, this node to %s", contract.ErrWrongCluster, id, own)
	}
	return nil
}

// Candidacy is what the log of a node that is in no cluster yet said about the node, before it asked for a read index.
type Candidacy struct {
	listed bool   // whether the newest membership has the node
	index  uint64 // the end of the log, so the entry with that membership is not after it
}

// Candidacy records whether the newest membership in the log lists this node, and where the log ends. It is called before a read index is
// requested; that index then shows whether the membership is committed.
func (rep *Replica) Candidacy() Candidacy {
	if rep.ClusterID() != "" {
		return Candidacy{}
	}
	_, listed := rep.Server(rep.ID())
	if !listed {
		return Candidacy{}
	}
	return Candidacy{listed: true, index: rep.raft.Load().LastIndex()}
}

// ConfirmMembership saves the cluster's id once the node is known to be a member: the membership listed it before and after the read, and the
// leader's read index shows that the membership is committed. It returns an error if the log belongs to another cluster.
func (rep *Replica) ConfirmMembership(c Candidacy, ri contract.ReadIndex) error {
	id, known := rep.sm.Settings().ClusterID, rep.ClusterID()
	switch {
	case id == "" || id == known:
		return nil
	case known != "":
		err := fmt.Errorf("%w: data directory %q belongs to cluster %s, but its log to %s", contract.ErrWrongCluster, rep.cfg.DataDir, known, id)
		rep.Fail(err)
		return err
	}
	if _, listed := rep.Server(rep.ID()); !c.listed || !listed || c.index > ri.Index {
		return nil
	}
	if err := rep.setIdentity(func(me *storage.Identity) { me.ClusterID = id }); err != nil {
		rep.Fail(err)
		return err
	}
	rep.hasState.Store(true)
	rep.log.Info("node is a member of the cluster", "cluster", id)
	return rep.Announce()
}
