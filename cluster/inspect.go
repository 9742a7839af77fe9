package cluster

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// Inspection summarises the data directory of a stopped node. Inspect returns it.
type Inspection struct {
	NodeID        string   // the node's Raft server id, a UUID
	ClusterID     string   // the id of the node's cluster; empty if the node was never in one
	Term          uint64   // the newest term that the node has heard of
	LastIndex     uint64   // the index of the newest log entry, committed or not
	LastTerm      uint64   // the term of the newest log entry
	SnapshotIndex uint64   // the log index of the newest snapshot; 0 if there is none
	Members       []Member // the newest membership on disk, committed or not, sorted by name, then id
	MembersIndex  uint64   // the index of the log entry that holds Members
	BrokenOff     bool     // whether a recovery was started in this directory and did not finish
	Diverged      bool     // whether the node stopped because its state was wrong; Recover refuses such a node
}

// Inspect reads the data directory of a stopped node. It makes only the changes that the next start would also make: it writes the header
// of the Raft log again, and deletes incomplete snapshots and the log entries that a snapshot has replaced.
// Inspect returns an error if the node is running.
func Inspect(dir string, logger *slog.Logger) (_ Inspection, err error) {
	id, st, err := storage.OpenStopped(dir, logger)
	if err != nil {
		return Inspection{}, err
	}
	defer func() { err = errors.Join(err, st.Close()) }()
	i, err := inspect(id, st)
	if err != nil {
		return Inspection{}, fmt.Errorf("inspect %q: %w", dir, err)
	}
	i.Diverged = storage.CheckNotDiverged(dir) != nil
	plan, err := storage.ReadRecoveryPlan(dir)
	i.BrokenOff = plan != nil
	return i, err
}

// inspect reads what a stopped node has in its Raft log and snapshots: the newest entry, term and membership.
func inspect(id Identity, st *storage.Storage) (i Inspection, err error) {
	i = Inspection{NodeID: id.NodeID, ClusterID: id.ClusterID}
	log, stable, snapshots := st.Stores()
	i.Term, err = stable.GetUint64([]byte("CurrentTerm"))
	if err != nil && err.Error() != "not found" { // as Raft itself checks it
		return i, fmt.Errorf("read term: %w", err)
	}
	var servers []raft.Server
	metas, err := snapshots.List()
	if err != nil {
		return i, fmt.Errorf("list snapshots: %w", err)
	}
	if len(metas) > 0 {
		m := metas[0]
		i.SnapshotIndex, i.LastIndex, i.LastTerm = m.Index, m.Index, m.Term
		servers, i.MembersIndex = m.Configuration.Servers, m.ConfigurationIndex
	}
	first, ferr := log.FirstIndex()
	last, lerr := log.LastIndex()
	if err := errors.Join(ferr, lerr); err != nil {
		return i, fmt.Errorf("read raft log: %w", err)
	}
	var entry raft.Log
	for index := max(first, i.SnapshotIndex+1); first > 0 && index <= last; index++ {
		if err := log.GetLog(index, &entry); err != nil {
			return i, fmt.Errorf("read entry %d of the raft log: %w", index, err)
		}
		i.LastIndex, i.LastTerm = entry.Index, entry.Term
		if entry.Type == raft.LogConfiguration {
			servers, i.MembersIndex = raft.DecodeConfiguration(entry.Data).Servers, entry.Index
		}
	}
	i.Members = offlineMembers(servers)
	return i, nil
}

// offlineMembers converts the Raft configuration of a stopped node to a sorted list of members.
func offlineMembers(servers []raft.Server) []Member {
	out := make([]Member, len(servers))
	for i, s := range servers {
		p := contract.PlaceOf(s.Address)
		out[i] = Member{ID: string(s.ID), Name: p.Name, RaftAddress: p.Raft, GRPCAddress: p.GRPC, Voter: s.Suffrage == raft.Voter}
	}
	contract.SortMembers(out)
	return out
}
