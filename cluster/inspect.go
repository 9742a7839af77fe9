package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"
)

// Inspection is what a stopped node has on disk.
type Inspection struct {
	NodeID        string
	ClusterID     string   // empty for a node that never was in a cluster
	Term          uint64   // the newest term that the node has heard of
	LastIndex     uint64   // the newest entry that it has, committed or not
	LastTerm      uint64   // the term of that entry
	SnapshotIndex uint64   // the newest snapshot; 0: none
	Members       []Member // the newest membership that it knows of, committed or not, sorted by name, then id
	MembersIndex  uint64   // the entry of that membership
	BrokenOff     bool     // whether a recovery was begun here and not ended
	Diverged      bool     // whether the node took itself out because its state was wrong: it cannot be recovered from
}

// Inspect reads what a stopped node has in its data directory, and changes nothing but what the next start would change too:
// snapshots that were broken off go, and so does what a snapshot has replaced of the log. It is an error while the node runs.
func Inspect(dir string, logger *slog.Logger) (_ Inspection, err error) {
	id, st, err := openStopped(dir, logger)
	if err != nil {
		return Inspection{}, err
	}
	defer func() { err = errors.Join(err, st.bolt.Close()) }()
	i, err := inspect(id, st)
	if err != nil {
		return Inspection{}, fmt.Errorf("inspect %q: %w", dir, err)
	}
	i.Diverged = checkNotDiverged(dir) != nil
	plan, err := readPlan(dir)
	i.BrokenOff = plan != nil
	return i, err
}

// openStopped opens the Raft log and the snapshots of a node that does not run. It makes none where there are none.
func openStopped(dir string, logger *slog.Logger) (Identity, *stores, error) {
	id, err := readIdentity(dir)
	if err != nil {
		return Identity{}, nil, err
	}
	if _, err := os.Stat(filepath.Join(dir, logFile)); errors.Is(err, fs.ErrNotExist) {
		return Identity{}, nil, fmt.Errorf("%q has no %s: this node has nothing to recover from", dir, logFile)
	} else if err != nil {
		return Identity{}, nil, fmt.Errorf("look for raft log: %w", err)
	}
	st, err := openStores(dir, logger, func(error) {}) // whoever writes gets the error too
	if err != nil {
		return Identity{}, nil, fmt.Errorf("%w: if the node still runs, stop it first", err)
	}
	return id, st, nil
}

// inspect reads what a stopped node has in its Raft log and snapshots: the newest entry, term and membership.
func inspect(id Identity, st *stores) (i Inspection, err error) {
	i = Inspection{NodeID: id.NodeID, ClusterID: id.ClusterID}
	if i.Term, err = st.stable.GetUint64([]byte("CurrentTerm")); err != nil && err.Error() != "not found" { // as Raft itself tells it
		return i, fmt.Errorf("read term: %w", err)
	}
	var servers []raft.Server
	metas, err := st.snapshots.List()
	if err != nil {
		return i, fmt.Errorf("list snapshots: %w", err)
	}
	if len(metas) > 0 {
		m := metas[0]
		i.SnapshotIndex, i.LastIndex, i.LastTerm = m.Index, m.Index, m.Term
		servers, i.MembersIndex = m.Configuration.Servers, m.ConfigurationIndex
	}
	first, ferr := st.log.FirstIndex()
	last, lerr := st.log.LastIndex()
	if err := errors.Join(ferr, lerr); err != nil {
		return i, fmt.Errorf("read raft log: %w", err)
	}
	var entry raft.Log
	for index := max(first, i.SnapshotIndex+1); first > 0 && index <= last; index++ {
		if err := st.log.GetLog(index, &entry); err != nil {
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

// offlineMembers is the membership that a stopped node has on disk.
func offlineMembers(servers []raft.Server) []Member {
	out := make([]Member, len(servers))
	for i, s := range servers {
		p := placeOf(s.Address)
		out[i] = Member{ID: string(s.ID), Name: p.name, RaftAddress: p.raft, GRPCAddress: p.grpc, Voter: s.Suffrage == raft.Voter}
	}
	sortMembers(out)
	return out
}

// planFile says, in the data directory, that a recovery was begun. While it is there the node does not start.
const planFile = "recovery.json"

// plan is what a recovery will do.
type plan struct {
	OldID   string `json:"old_id"`
	NewID   string `json:"new_id"`
	Address string `json:"address"` // of this node, as the membership carries it
	Backup  string `json:"backup"`
	Lost    []lost `json:"lost,omitempty"` // every other member; older versions saved none
}

// lost is a member that a recovery gives up.
type lost struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	GRPCAddress string `json:"grpc_address"`
}

// servers is the recovered cluster's membership.
func (p *plan) servers() []raft.Server {
	return []raft.Server{{ID: raft.ServerID(p.NewID), Address: raft.ServerAddress(p.Address), Suffrage: raft.Voter}}
}

func (p *plan) save(dir string) error {
	b, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return fmt.Errorf("encode plan of recovery: %w", err)
	}
	if err := replaceFile(filepath.Join(dir, planFile), append(b, '\n')); err != nil {
		return fmt.Errorf("save plan of recovery: %w", err)
	}
	return nil
}

// readPlan is the plan of a recovery that was interrupted; nil when there is none.
func readPlan(dir string) (*plan, error) {
	path := filepath.Join(dir, planFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read plan of recovery: %w", err)
	}
	var p plan
	if err := json.Unmarshal(b, &p); err != nil {
		return nil, fmt.Errorf("read plan of recovery %q: %w", path, err)
	}
	if !validUUID(p.OldID) || !validUUID(p.NewID) || p.Address == "" {
		return nil, fmt.Errorf("read plan of recovery %q: it has no ids or no address: restore %q from the folder before-recovery-… in it, and delete the plan", path, dir)
	}
	return &p, nil
}

// newPlan plans a recovery that makes this node the one voter of a cluster of its own, under a new id.
func newPlan(r Recovery, i Inspection) (*plan, error) {
	self := JoinRequest{ID: i.NodeID, Name: r.Name, RaftAddress: r.RaftAddress, GRPCAddress: r.GRPCAddress}
	if err := self.check(); err != nil {
		return nil, err
	}
	if err := r.everyOther(i); err != nil {
		return nil, err
	}
	p := &plan{OldID: i.NodeID, NewID: uuid.NewString(), Address: string(self.place().address())}
	for _, m := range i.Members {
		if m.ID != i.NodeID {
			p.Lost = append(p.Lost, lost{m.ID, m.Name, m.GRPCAddress})
		}
	}
	return p, nil
}

// everyOther returns an error unless the recovery names exactly all other members as lost: so the operator confirms each loss, and a typing
// error changes nothing.
func (r *Recovery) everyOther(i Inspection) error {
	lost := map[string]bool{}
	for _, name := range r.Lost {
		m, err := lookup(i.Members, name)
		switch {
		case err != nil:
			return fmt.Errorf("lost %s: %w", name, err)
		case m.ID == i.NodeID:
			return fmt.Errorf("%w: %s is this node: run the recovery on the node that continues, and name only the others as lost", ErrInvalid, name)
		}
		lost[m.ID] = true
	}
	for _, m := range i.Members {
		if m.ID != i.NodeID && !lost[m.ID] {
			return fmt.Errorf("%w: %s (%s) is not named as lost: name every other member", ErrInvalid, m.Name, m.ID)
		}
	}
	return nil
}
