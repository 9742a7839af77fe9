package revoke

import (
	"context"
	"crypto/x509"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/chore"
	"github.com/leasehold/leasehold/internal/revocation"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	memberTimeout = time.Second // how long to wait for a member's certificate; a revocation must not wait long for a lost node
	fetchTimeout  = 2 * time.Second
	fetchInterval = time.Second
)

// NodeCertificate returns the certificate that this node shows to other nodes.
func (s *Service) NodeCertificate(context.Context, *adminv1.NodeCertificateRequest) (*adminv1.NodeCertificateResponse, error) {
	if s.credentials == nil {
		return &adminv1.NodeCertificateResponse{ClearText: true}, nil
	}
	return &adminv1.NodeCertificateResponse{Certificate: s.credentials.Certificate().Raw, ClearText: s.credentials.Mode() != mtls.Required}, nil
}

// PlanRevocation says which members a revocation would shut out.
func (s *Service) PlanRevocation(ctx context.Context, r *adminv1.PlanRevocationRequest) (*adminv1.PlanRevocationResponse, error) {
	return forward.Call(ctx, s.node, s.dialer, r.GetForwarded(), leaderWait, func() (*adminv1.PlanRevocationResponse, error) {
		e, err := newEntry(ctx, r.GetTarget())
		if err != nil {
			return nil, err
		}
		return s.planRevocation(ctx, e), nil
	}, func(conn grpc.ClientConnInterface) (*adminv1.PlanRevocationResponse, error) {
		r.Forwarded = true
		return adminv1.NewRevocationsClient(conn).PlanRevocation(ctx, r)
	})
}

// planRevocation returns which members an entry would shut out. It asks each member for its certificate, because a certificate need not have
// the member's name, and several members may share one.
func (s *Service) planRevocation(ctx context.Context, e revocation.Entry) *adminv1.PlanRevocationResponse {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	plan := &adminv1.PlanRevocationResponse{}
	var asking sync.WaitGroup
	for _, m := range s.node.Members() {
		n := &adminv1.AffectedNode{Id: m.ID, Name: m.Name, GrpcAddress: m.GRPCAddress, Voter: m.Voter, Leader: m.ID == s.node.ID()}
		plan.Nodes = append(plan.Nodes, n)
		asking.Go(func() {
			shown, err := s.certificateOf(ctx, m)
			n.Answers, n.ClearText = err == nil, shown.GetClearText()
			if c, err := x509.ParseCertificate(shown.GetCertificate()); err == nil {
				n.ShutOut = e.Covers(c, string(mtls.Node))
			} else if !n.Answers {
				n.ShutOut = mayBeNode(e) && e.Name == m.Name
			}
		})
	}
	asking.Wait()
	plan.EndsQuorum = endsQuorum(plan.GetNodes())
	return plan
}

func (s *Service) certificateOf(ctx context.Context, m cluster.Member) (*adminv1.NodeCertificateResponse, error) {
	if m.ID == s.node.ID() {
		return s.NodeCertificate(ctx, nil)
	}
	conn, err := s.dialer.Conn(m.GRPCAddress)
	if err != nil {
		return nil, err
	}
	return adminv1.NewRevocationsClient(conn).NodeCertificate(ctx, &adminv1.NodeCertificateRequest{})
}

func mayBeNode(e revocation.Entry) bool { return e.Role == "" || e.Role == string(mtls.Node) }

// endsQuorum reports whether a revocation would leave the cluster without a quorum: it shuts out at least one voter, and the remaining voters
// that answer are not a majority.
func endsQuorum(nodes []*adminv1.AffectedNode) bool {
	var voters, shutOut, left int
	for _, n := range nodes {
		if !n.GetVoter() {
			continue
		}
		voters++
		if n.GetShutOut() {
			shutOut++
		} else if n.GetAnswers() {
			left++
		}
	}
	return shutOut > 0 && left <= voters/2
}

// FetchWhileBehind fetches newer lists from the other members while this node is not ready, until ctx ends. Raft alone is not enough for a
// node that was down: its old list may refuse the leader, or there may be no leader.
func (s *Service) FetchWhileBehind(ctx context.Context) {
	if s.credentials == nil {
		return // without TLS no list can refuse the leader, and members cannot be authenticated
	}
	tick := time.NewTicker(fetchInterval)
	defer tick.Stop()
	for {
		s.take(s.store.Current()) // in case it could not be saved
		if len(s.node.Reasons()) > 0 {
			var asking sync.WaitGroup
			for _, m := range s.node.Members() {
				if m.ID != s.node.ID() && m.GRPCAddress != "" {
					asking.Go(func() {
						if conn, err := s.dialer.Conn(m.GRPCAddress); err == nil {
							_ = s.fetchList(ctx, conn) // Raft and gossip report members that do not answer
						}
					})
				}
			}
			asking.Wait()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// fetchList gets another node's list, and stores it if it is newer.
func (s *Service) fetchList(ctx context.Context, conn grpc.ClientConnInterface) error {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	r, err := adminv1.NewRevocationsClient(conn).ListRevocations(ctx, &adminv1.ListRevocationsRequest{})
	if err != nil || r.GetClusterId() != s.node.ClusterID() {
		return err
	}
	s.take(revocation.Copy{Version: r.GetVersion(), ChangedMS: r.GetChangedMs(), Entries: revocation.FromWire(r.GetRevocations()...)})
	return nil
}

// take puts a list in force if it is newer, and saves the list in force unless it is saved.
func (s *Service) take(list revocation.Copy) {
	if err := s.store.Take(list); chore.Note(s.log, "save the revocation list", err) {
		s.log.Error("cannot save the revocation list; it applies now, but is lost at restart", "error", err)
	}
}
