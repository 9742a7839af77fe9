package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Restoration says where a cluster starts again from a saved snapshot.
type Restoration struct {
	DataDir     string // of this node, which is stopped; missing or empty
	Name        string
	RaftAddress string // host:port at which this node will be dialled
	GRPCAddress string // host:port
}

// Restored is what a restoration did.
type Restored struct {
	NodeID       string
	ClusterID    string       // of the new cluster
	SavedCluster string       // the id of the cluster that the snapshot is of
	Index        uint64       // the newest entry in the snapshot; the new cluster's log goes on after it
	Level        uint32       // the format level
	Saved        binding.Time // the closed time of the snapshot
	HistorySince binding.Time // where the history of the new cluster begins
	Bindings     uint64
	Members      []Member // this node, with a vote
}

// Restore founds a new cluster of one voter, this node, from a saved snapshot; others then join it with empty data directories. It is
// done offline. The new cluster has an id of its own, so that no node of the old one can take part in it, and the server DUID and
// settings of the old. Its history begins now, and no feeder's epoch is known: see fsm.FSM.Succeed.
//
// The snapshot is read whole and verified before anything is written. After an error nothing is left behind. A crash leaves a
// directory without an identity, in which no node starts. Errors wrap fsm.ErrCorrupt for a snapshot that is damaged, fsm.ErrVersion
// for one that a newer version wrote, ErrInvalid for a directory that is not empty or an address that is none.
func Restore(ctx context.Context, r Restoration, from io.Reader, logger *slog.Logger) (_ Restored, err error) {
	id := Identity{NodeID: uuid.NewString(), ClusterID: uuid.NewString(), HasLog: true}
	self := JoinRequest{ID: id.NodeID, Name: r.Name, RaftAddress: r.RaftAddress, GRPCAddress: r.GRPCAddress}
	if err := self.check(); err != nil {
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
	servers := []raft.Server{{ID: raft.ServerID(id.NodeID), Address: self.place().address(), Suffrage: raft.Voter}}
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
	done.Bindings, done.Members = v.Len(), offlineMembers(servers)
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
		if e.Name() != "lost+found" { // of a file system that is mounted here
			return fmt.Errorf("%w: data directory %q is not empty, it contains %q: restore into an empty one", ErrInvalid, dir, e.Name())
		}
	}
	return nil
}

// readState reads the whole snapshot from which a cluster is to be restored.
func readState(ctx context.Context, from io.Reader, clusterID string, logger *slog.Logger) (*recoveredMachine, error) {
	machine := &recoveredMachine{FSM: fsm.New(fsm.Config{Logger: logger}), clusterID: clusterID}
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

// Read reads on in the snapshot from which a cluster is restored, until ctx ends.
func (u untilDone) Read(b []byte) (int, error) {
	if u.ctx.Err() != nil {
		return 0, context.Cause(u.ctx)
	}
	return u.from.Read(b)
}
