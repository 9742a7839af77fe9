package admin

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Node is the part of *cluster.Node that the admin service uses.
type Node interface {
	forward.Node
	Name() string
	ClusterID() string
	Term() uint64
	ServerDUID() []byte
	Now() binding.Time
	Members() []cluster.Member
	// Describe returns this node's status.
	Describe(ctx context.Context, stateHash bool) (cluster.Description, error)
	// Join admits a node to the cluster. Like Remove and TransferLeadership, it works only on the leader.
	Join(ctx context.Context, r cluster.JoinRequest) (clusterID string, err error)
	Remove(ctx context.Context, idOrName string) error
	TransferLeadership(ctx context.Context, idOrName string) (cluster.Member, error)
	Propose(ctx context.Context, entry []byte) (*cluster.Pending, error)
	Founding() (cluster.Founding, bool)
	OtherClusters() []cluster.OtherCluster
	AwaitsNews() bool
	PartialStatus() partial.Status
	Replayed() (*fsm.FSM, binding.Time)
	// StoreView returns a view that includes every log entry that was committed before the call.
	StoreView(ctx context.Context) (*store.View, error)
	// ServedView returns the state from which relays get their answers.
	ServedView() *store.View
	// StaleView returns this node's current state, without asking the leader.
	StaleView() *store.View
	// Snapshot takes a snapshot and returns a reader for it: see cluster.Node.Snapshot.
	Snapshot(ctx context.Context, consistent bool) (io.ReadCloser, error)
}

// Sources is the part of the state machine (*fsm.FSM) that the admin service uses.
type Sources interface {
	// Sources returns the state of every source that has sent leases to the cluster.
	Sources() []fsm.SourceState
	// Conflicts returns the bindings about which sources disagree, as this node has recorded them.
	Conflicts() store.Conflicts
	Level() uint32
	Passed(source string) store.Passed
	Deletions(source string) map[string]int
}

// Dialer provides gRPC connections to other nodes. *rpc.Pool implements it.
type Dialer interface {
	// Conn returns a connection to a node's gRPC address. The dialer owns the connection: the caller must not close it.
	Conn(addr string) (*grpc.ClientConn, error)
}

// Service implements a node's gRPC services Admin and Sources, which the operator's commands call.
type Service struct {
	adminv1.UnimplementedAdminServer
	adminv1.UnimplementedSourcesServer
	adminv1.UnimplementedGraceServer
	node    Node
	sources Sources
	reports Reports
	peers   cluster.Peers
	dialer  Dialer
	log     *slog.Logger
	hold    time.Duration // how long a call waits for a leader; New sets it to leaderHold
	stall   time.Duration // how long a stream waits for a client that reads nothing; New sets it to listStall

	findRelay FindRelayLeases // set by UseRelays; if nil, ListBindings cannot select a relay by name

	led atomic.Pointer[time.Time] // when this node last began to lead; nil: not known
}

// New returns an admin service for the node. If log is nil, nothing is logged.
func New(node Node, sources Sources, reports Reports, peers cluster.Peers, dialer Dialer, log *slog.Logger) *Service {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Service{node: node, sources: sources, reports: reports, peers: peers, dialer: dialer, log: log, hold: leaderHold, stall: listStall}
}

// leaderHold is how long a call waits for a leader: long enough for an election.
const leaderHold = 5 * time.Second

// atLeader runs a command on the leader. If this node is the leader, it calls here. Otherwise it calls there with a connection to the leader.
func atLeader[T any](ctx context.Context, s *Service, forwarded bool, here func() (T, error), there func(grpc.ClientConnInterface) (T, error)) (T, error) {
	return forward.Call(ctx, s.node, s.dialer, forwarded, s.hold, here, there)
}

// Join admits a node to the cluster: see cluster.Node.Join. The call is forwarded to the leader.
func (s *Service) Join(ctx context.Context, r *adminv1.JoinRequest) (*adminv1.JoinResponse, error) {
	return atLeader(ctx, s, r.GetForwarded(), func() (*adminv1.JoinResponse, error) {
		id, err := s.node.Join(ctx, cluster.JoinRequest{ID: r.GetId(), Name: r.GetName(), RaftAddress: r.GetRaftAddress(),
			GRPCAddress: r.GetGrpcAddress(), Voter: r.GetVoter(), ClusterID: r.GetClusterId(),
			MaxLevel: r.GetMaxFormatLevel()})
		if err != nil {
			return nil, err
		}
		return &adminv1.JoinResponse{ClusterId: id}, nil
	}, func(conn grpc.ClientConnInterface) (*adminv1.JoinResponse, error) {
		r.Forwarded = true
		return adminv1.NewAdminClient(conn).Join(ctx, r)
	})
}

// Leave removes this node from the cluster.
func (s *Service) Leave(ctx context.Context, _ *adminv1.LeaveRequest) (*adminv1.LeaveResponse, error) {
	if _, err := s.Remove(ctx, &adminv1.RemoveRequest{Id: s.node.ID()}); err != nil {
		return nil, err
	}
	s.log.Info("left the cluster, as requested")
	return &adminv1.LeaveResponse{}, nil
}

// isSelf reports whether an id or name from the operator means this node: it is its id, or a name that only this node has.
func (s *Service) isSelf(idOrName string) bool {
	var named []string
	for _, m := range s.node.Members() {
		if m.ID == idOrName || m.Name == idOrName {
			named = append(named, m.ID)
		}
	}
	return len(named) == 1 && named[0] == s.node.ID()
}

func (s *Service) hasOtherVoter() bool {
	return slices.ContainsFunc(s.node.Members(), func(m cluster.Member) bool { return m.Voter && m.ID != s.node.ID() })
}

// Remove removes a member from the cluster. The call is forwarded to the leader. If the member is the leader itself, it first hands over
// leadership to another voter. The new leader then removes the member.
func (s *Service) Remove(ctx context.Context, r *adminv1.RemoveRequest) (*adminv1.RemoveResponse, error) {
	return atLeader(ctx, s, r.GetForwarded(), func() (*adminv1.RemoveResponse, error) {
		if r.GetId() == "" {
			return nil, fmt.Errorf("%w: id is empty", cluster.ErrInvalid)
		}
		if s.isSelf(r.GetId()) && s.hasOtherVoter() {
			if _, err := s.node.TransferLeadership(ctx, ""); err != nil {
				return nil, fmt.Errorf("hand over leadership before removing %s: %w", s.node.Name(), err)
			}
			return s.Remove(ctx, &adminv1.RemoveRequest{Id: s.node.ID()})
		}
		if err := s.node.Remove(ctx, r.GetId()); err != nil {
			return nil, err
		}
		return &adminv1.RemoveResponse{}, nil
	}, func(conn grpc.ClientConnInterface) (*adminv1.RemoveResponse, error) {
		r.Forwarded = true
		return adminv1.NewAdminClient(conn).Remove(ctx, r)
	})
}

// TransferLeadership hands over leadership to the requested voter, or to the best voter if none is named. The call is forwarded to the leader.
func (s *Service) TransferLeadership(ctx context.Context, r *adminv1.TransferLeadershipRequest) (*adminv1.TransferLeadershipResponse, error) {
	return atLeader(ctx, s, r.GetForwarded(), func() (*adminv1.TransferLeadershipResponse, error) {
		m, err := s.node.TransferLeadership(ctx, r.GetTo())
		if err != nil {
			return nil, err
		}
		return &adminv1.TransferLeadershipResponse{Leader: cmp.Or(m.Name, m.ID)}, nil
	}, func(conn grpc.ClientConnInterface) (*adminv1.TransferLeadershipResponse, error) {
		r.Forwarded = true
		return adminv1.NewAdminClient(conn).TransferLeadership(ctx, r)
	})
}
