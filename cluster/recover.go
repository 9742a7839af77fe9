package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"
	"uuid"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/documents"
	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Recovery holds the arguments of Recover. They describe one surviving node of a cluster that has permanently lost its quorum. The cluster
// continues with the data of this node.
type Recovery struct {
	DataDir     string   // the data directory of the surviving node, which must be stopped
	Name        string   // the surviving node's name
	RaftAddress string   // host:port that other nodes will dial for Raft
	GRPCAddress string   // host:port that other nodes will dial for gRPC
	Lost        []string // names or ids of all other members, including other survivors, which must join again with empty data directories
	Peers       Peers    // used to check that the lost members do not answer; nil: no check

	keepsID bool // whether the node keeps its id; set only when a cluster's only member converts its old data
}

// Recovered is the result of Recover.
type Recovered struct {
	OldID, NewID string       // the node's id before and after the recovery
	Backup       string       // the directory with a copy of the data from before the recovery
	LastIndex    uint64       // the index of the newest log entry; all entries up to it count as committed
	HistorySince binding.Time // the new start of the history of changes: see fsm.FSM.Succeed
	Members      []Member     // the new membership: only this node, as a voter

	Documents [fsm.DocumentKinds]fsm.Document // the policy and the revocations that the cluster continues with
}

// Recover repairs a cluster that has lost its quorum. It turns one surviving node into a cluster of one node, and the other nodes then join
// this cluster. Run Recover offline, on the survivor with the newest log: the one with the highest last term and, among those, the highest
// last index. That log has every committed entry that any survivor has. Afterwards all its entries count as committed, even if no quorum ever
// stored them. Entries that only the lost members had are gone. Subscribers and feeders may know of such lost changes, so the history of
// changes starts again, and every feeder must send all its leases again.
//
// Only one survivor may keep its log. Two survivors can have different entries at the same index, neither of them committed; if both kept
// their logs, the nodes would differ forever.
//
// The survivor gets a new id. A lost member may come back with its old log and the old membership. Such a member can neither reach nor
// disturb the survivor: each Raft connection names the id of its target, and the member knows only the old id.
//
// Recover also converts data from below fsm.FloorLevel.
//
// If a recovery is interrupted, the next call finishes it with the plan that the first call saved. That call fails if a lost member answers
// again.
func Recover(ctx context.Context, r Recovery, logger *slog.Logger) (_ Recovered, err error) {
	id, st, err := storage.OpenStopped(r.DataDir, logger)
	if err != nil {
		return Recovered{}, fmt.Errorf("recover: %w", err)
	}
	defer func() { err = errors.Join(err, st.Close()) }()
	if err := storage.CheckNotDiverged(r.DataDir); err != nil {
		return Recovered{}, fmt.Errorf("recover: %w", err)
	}
	plan, err := storage.ReadRecoveryPlan(r.DataDir)
	if err != nil {
		return Recovered{}, fmt.Errorf("recover: %w", err)
	}
	if plan == nil {
		if plan, err = begin(ctx, r, id, st); err != nil {
			return Recovered{}, fmt.Errorf("recover: %w", err)
		}
	} else if err := r.areLost(ctx, id.ClusterID, plan.Lost); err != nil { // they may have come back since, and have a quorum
		return Recovered{}, fmt.Errorf("recover: finish an interrupted recovery: %w\nIf the other nodes have a leader (leasehold status), do not recover: %s, "+
			"and start it. If they have none, stop them and run this again", err, storage.JoinAgainHint(r.DataDir))
	}
	last, machine, err := execute(plan, id, st, logger)
	if err != nil {
		return Recovered{}, fmt.Errorf("recover: %w: a copy of the state before the recovery is in %q", err, plan.Backup)
	}
	return Recovered{OldID: plan.OldID, NewID: plan.NewID, Backup: plan.Backup, LastIndex: last, HistorySince: machine.succession.HistorySince,
		Members: offlineMembers(plan.Servers()), Documents: documents.AllOf(machine)}, nil
}

// begin plans a recovery, copies the node's files, and saves the plan.
func begin(ctx context.Context, r Recovery, id Identity, st *storage.Storage) (*storage.RecoveryPlan, error) {
	i, err := inspect(id, st)
	if err != nil {
		return nil, err
	}
	p, err := newPlan(r, i)
	if err != nil {
		return nil, err
	}
	if err := r.areLost(ctx, id.ClusterID, p.Lost); err != nil {
		return nil, err
	}
	return p, st.BeginRecovery(p)
}

// aliveTimeout is how long a member may take to say that it is alive, and its machine to accept a connection.
const aliveTimeout = 3 * time.Second

// areLost returns an error if a member that is named as lost still answers, or if the cluster was already recovered on another node.
func (r *Recovery) areLost(ctx context.Context, clusterID string, members []storage.LostMember) error {
	if r.Peers == nil {
		return nil
	}
	errs := make([]error, len(members))
	var asking sync.WaitGroup // all at once: a member that is switched off must not use up the time of the others
	for at, m := range members {
		if m.GRPCAddress != "" {
			asking.Go(func() { errs[at] = r.isLost(ctx, clusterID, m) })
		}
	}
	asking.Wait()
	if ctx.Err() != nil {
		return fmt.Errorf("ask whether the others are lost: %w", ctx.Err())
	}
	return errors.Join(errs...)
}

// isLost returns an error if the member, a node of the recovered cluster, or an unidentified program answers at the member's address.
func (r *Recovery) isLost(ctx context.Context, clusterID string, m storage.LostMember) error {
	asked, cancel := context.WithTimeout(ctx, aliveTimeout)
	defer cancel()
	d, err := r.Peers.Describe(asked, m.GRPCAddress, false)
	switch {
	case err != nil && listens(ctx, m.GRPCAddress): // perhaps they do not take each other's certificates
		return fmt.Errorf("%w: %s (%s) is named as lost, but something listens at %s, which may be this member: stop it: %w", ErrInvalid,
			m.Name, m.ID, m.GRPCAddress, err)
	case err != nil: // nobody is there
	case d.NodeID == m.ID:
		return fmt.Errorf("%w: %s (%s) is named as lost, but still answers at %s as %s: bring it back into the cluster, or stop it", ErrInvalid,
			m.Name, m.ID, m.GRPCAddress, d.State)
	case d.ClusterID == clusterID && d.ClusterID != "":
		return fmt.Errorf("%w: the cluster was already recovered on another node, %s, now at the address of %s, %s: %s", ErrInvalid,
			d.NodeID, m.Name, m.GRPCAddress, storage.JoinAgainHint(r.DataDir))
	}
	return nil
}

// listens reports whether connections to an address are accepted.
func listens(ctx context.Context, addr string) bool {
	conn, err := (&net.Dialer{Timeout: aliveTimeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	_ = conn.Close() // no data was sent
	return true
}

// execute carries out a planned recovery, and may be repeated. last is the index of the newest entry, and machine has the state.
func execute(p *storage.RecoveryPlan, id Identity, st *storage.Storage, logger *slog.Logger) (last uint64, machine *recoveredMachine, err error) {
	if machine, err = rewrite(p, st, logger); err != nil {
		return 0, nil, err
	}
	i, err := inspect(id, st)
	if err != nil {
		return 0, nil, err
	}
	if want := offlineMembers(p.Servers()); !slices.Equal(i.Members, want) {
		return 0, nil, fmt.Errorf("the membership on disk is %+v, want %+v", i.Members, want)
	}
	id.NodeID, id.HasLog = p.NewID, true
	return i.LastIndex, machine, st.EndRecovery(id)
}

// errHalted is thrown by the state machine of a recovery at an entry that it cannot apply.
type errHalted struct{ error }

// rewrite replaces the log and the snapshots by one snapshot with the new membership. It returns the state in that snapshot.
func rewrite(p *storage.RecoveryPlan, st *storage.Storage, logger *slog.Logger) (machine *recoveredMachine, err error) {
	defer func() {
		switch x := recover().(type) {
		case nil:
		case errHalted: // nothing was written yet; only older snapshots were deleted, and the backup has them
			err = fmt.Errorf("the log of this node cannot be applied: %w", x.error)
		default:
			panic(x)
		}
	}()
	refuse := func(err error) { panic(errHalted{err}) }
	machine = &recoveredMachine{FSM: fsm.New(fsm.Config{Logger: logger, Halt: refuse, Diverged: refuse, Convert: true})}
	return machine, st.Rewrite(p, machine)
}

// recoveredMachine is the state machine of a recovered or restored cluster, which may have lost acknowledged changes. Its snapshot records
// that: see fsm.FSM.Succeed.
type recoveredMachine struct {
	*fsm.FSM
	clusterID  string         // the new cluster id; empty: keep the old one
	succession fsm.Succession // the result of Succeed for the newest snapshot
}

// Snapshot returns the state from which a recovered or restored cluster continues.
func (l *recoveredMachine) Snapshot() (raft.FSMSnapshot, error) {
	var err error
	l.succession, err = l.Succeed(binding.FromWall(time.Now()), l.clusterID)
	if err != nil {
		return nil, fmt.Errorf("take over the state: %w", err)
	}
	return l.FSM.Snapshot()
}

// newPlan plans a recovery that makes this node the one voter of a cluster of its own, under a new id.
func newPlan(r Recovery, i Inspection) (*storage.RecoveryPlan, error) {
	self := JoinRequest{ID: i.NodeID, Name: r.Name, RaftAddress: r.RaftAddress, GRPCAddress: r.GRPCAddress}
	if err := contract.CheckRequest(self); err != nil {
		return nil, err
	}
	if err := r.everyOther(i); err != nil {
		return nil, err
	}
	p := &storage.RecoveryPlan{OldID: i.NodeID, NewID: uuid.New().String(), Address: string(contract.PlaceOfRequest(self).Address())}
	if r.keepsID {
		p.NewID = p.OldID
	}
	for _, m := range i.Members {
		if m.ID != i.NodeID {
			p.Lost = append(p.Lost, storage.LostMember{ID: m.ID, Name: m.Name, GRPCAddress: m.GRPCAddress})
		}
	}
	return p, nil
}

// everyOther returns an error unless the recovery names exactly all other members as lost: so the operator confirms each loss, and a typing
// error changes nothing.
func (r *Recovery) everyOther(i Inspection) error {
	lost := map[string]bool{}
	for _, name := range r.Lost {
		m, err := contract.Lookup(i.Members, name)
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
