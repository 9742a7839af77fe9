package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"uuid"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/documents"
	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Restoration holds the arguments of Restore. They describe the first node of the new cluster that Restore creates from a saved snapshot.
type Restoration struct {
	DataDir     string // the node's data directory, which must be missing or empty; the node must be stopped
	Name        string // the node's name
	RaftAddress string // host:port that other nodes will dial for Raft
	GRPCAddress string // host:port that other nodes will dial for gRPC
}

// Restored is the result of Restore.
type Restored struct {
	NodeID       string
	ClusterID    string       // the id of the new cluster
	SavedCluster string       // the id of the cluster in which the snapshot was saved
	Index        uint64       // the index of the snapshot's newest log entry; the new cluster's log continues after it
	Level        uint32       // the snapshot's format level
	Saved        binding.Time // cluster time of the snapshot's newest log entry
	HistorySince binding.Time // when the new cluster's history of changes begins
	Bindings     uint64
	Members      []Member // the new membership: only this node, as a voter

	Documents [fsm.DocumentKinds]fsm.Document // the policy and the revocations that the cluster continues with
}

// Restore creates a new cluster from a saved snapshot, offline, with this node as its only voter. Other nodes then join with empty data
// directories. The new cluster has a new id, so that no node of the old cluster can join it. The server DUID and the settings stay the same.
// The history of changes begins at the time of the call, and the epochs of all feeders are forgotten: see fsm.FSM.Succeed.
//
// The whole snapshot is read and verified before anything is written. An error leaves no files behind. A crash leaves a directory without an
// identity file, and a node refuses to start from such a directory. Errors wrap fsm.ErrCorrupt for a damaged snapshot, fsm.ErrVersion for a
// snapshot of a newer version, and ErrInvalid for a directory that is not empty or an invalid address.
func Restore(ctx context.Context, r Restoration, from io.Reader, logger *slog.Logger) (_ Restored, err error) {
	id := Identity{NodeID: uuid.New().String(), ClusterID: uuid.New().String(), HasLog: true}
	self := JoinRequest{ID: id.NodeID, Name: r.Name, RaftAddress: r.RaftAddress, GRPCAddress: r.GRPCAddress}
	if err := contract.CheckRequest(self); err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	if err := checkEmpty(r.DataDir); err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	machine, err := readState(ctx, from, id.ClusterID, logger)
	if err != nil {
		return Restored{}, fmt.Errorf("restore: %w: nothing was written", err)
	}
	done := Restored{NodeID: id.NodeID, ClusterID: id.ClusterID, SavedCluster: machine.Settings().ClusterID, Level: machine.Level(), Saved: machine.Clock()}
	servers := []raft.Server{{ID: raft.ServerID(id.NodeID), Address: contract.PlaceOfRequest(self).Address(), Suffrage: raft.Voter}}
	state, err := machine.Snapshot()
	if err != nil {
		return Restored{}, fmt.Errorf("restore: %w: nothing was written", err)
	}
	defer state.Release()
	meta := raft.SnapshotMeta{Index: machine.succession.Index, Term: machine.succession.Term, Configuration: raft.Configuration{Servers: servers}}
	if err := storage.Create(r.DataDir, id, meta, state, logger); err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	v := machine.View()
	defer v.Release()
	done.Index, done.HistorySince = machine.succession.Index, machine.succession.HistorySince
	done.Bindings, done.Members, done.Documents = v.Len(), offlineMembers(servers), documents.AllOf(machine)
	return done, nil
}

// checkEmpty refuses to restore a cluster into a data directory that has something in it.
func checkEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read data directory: %w", err)
	}
	for _, e := range entries {
		if e.Name() != "lost+found" { // the directory may be a mount point
			return fmt.Errorf("%w: data directory %q is not empty, it contains %q: restore into an empty one", ErrInvalid, dir, e.Name())
		}
	}
	return nil
}

// readState reads the whole snapshot from which a cluster is to be restored.
func readState(ctx context.Context, from io.Reader, clusterID string, logger *slog.Logger) (*recoveredMachine, error) {
	machine := &recoveredMachine{FSM: fsm.New(fsm.Config{Logger: logger, Convert: true}), clusterID: clusterID}
	if err := machine.Restore(io.NopCloser(untilDone{ctx, from})); err != nil {
		return nil, err
	}
	if machine.Settings().ClusterID == "" {
		return nil, fmt.Errorf("%w: the snapshot belongs to no cluster", fsm.ErrCorrupt)
	}
	return machine, nil
}

// untilDone reads until ctx ends.
type untilDone struct {
	ctx  context.Context
	from io.Reader
}

// Read reads from the snapshot, or returns the cause of ctx once ctx has ended.
func (u untilDone) Read(b []byte) (int, error) {
	if u.ctx.Err() != nil {
		return 0, context.Cause(u.ctx)
	}
	return u.from.Read(b)
}
