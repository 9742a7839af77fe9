package revoke

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/access"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/revocation"
	"github.com/leasehold/leasehold/internal/shell"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// leaderWait is how long a call waits for a leader. It is long enough for an election.
const leaderWait = 5 * time.Second

// Service is the gRPC service Revocations of a node. Make one with NewService.
type Service struct {
	adminv1.UnimplementedRevocationsServer
	node        *cluster.Node
	store       *revocation.Store
	credentials *mtls.Credentials // nil if TLS is off on the cluster's own ports
	dialer      forward.Dialer
	log         *slog.Logger
}

// NewService returns the service of a node, whose list in force is in store.
func NewService(node *cluster.Node, store *revocation.Store, credentials *mtls.Credentials, dialer forward.Dialer, log *slog.Logger) *Service {
	return &Service{node: node, store: store, credentials: credentials, dialer: dialer, log: log}
}

// Enforce puts a version of the replicated list in force: see cluster.Node.EnforceDocument.
func (s *Service) Enforce(d fsm.Document) error {
	list, err := revocation.Decode(d.Data)
	if err != nil {
		return err
	}
	return s.store.Take(revocation.Copy{Version: d.Version, ChangedMS: int64(d.Time), Entries: list})
}

// Assume also refuses the relays on a list that may never be committed: see revocation.Store.Assume.
func (s *Service) Assume(d fsm.Document) error {
	list, err := revocation.Decode(d.Data)
	if err != nil {
		return err
	}
	s.store.Assume(revocation.Copy{Version: d.Version, ChangedMS: int64(d.Time), Entries: list})
	return nil
}

// ListRevocations returns the list in force on this node.
func (s *Service) ListRevocations(context.Context, *adminv1.ListRevocationsRequest) (*adminv1.ListRevocationsResponse, error) {
	behind := len(s.node.Reasons()) > 0 // read this first: a node has the list before it is ready
	c := s.store.Current()
	out := &adminv1.ListRevocationsResponse{ClusterId: s.node.ClusterID(), Version: c.Version, ChangedMs: c.ChangedMS, Revocations: revocation.ToWire(c.Entries...),
		Node: s.node.Name(), Behind: behind}
	if age, proven := s.node.Fresh(); proven {
		out.AgeMs = new(uint64(age.Milliseconds()))
	}
	return out, nil
}

// Revoke adds an entry to the list.
func (s *Service) Revoke(ctx context.Context, r *adminv1.RevokeRequest) (*adminv1.RevokeResponse, error) {
	// A revocation may close the connection of its own caller. The call must still finish, or the audit log would record a failure.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), config.ChangeTimeout)
	defer cancel()
	return forward.Call(ctx, s.node, s.dialer, r.GetForwarded(), leaderWait, func() (*adminv1.RevokeResponse, error) {
		e, err := newEntry(ctx, r.GetTarget())
		if err != nil {
			return nil, err
		}
		if !r.GetForce() && mayBeNode(e) && s.planRevocation(ctx, e).GetEndsQuorum() {
			return nil, fmt.Errorf("%w: it needs a node that shows %s", cluster.ErrQuorum, e)
		}
		err = s.changeList(ctx, func(l revocation.List) (revocation.List, error) { return l.With(e) })
		if errors.Is(err, revocation.ErrFull) {
			return nil, status.Error(codes.ResourceExhausted, err.Error())
		} else if err != nil {
			return nil, err
		}
		return &adminv1.RevokeResponse{Revocation: revocation.ToWire(e)[0]}, nil
	}, func(conn grpc.ClientConnInterface) (*adminv1.RevokeResponse, error) {
		r.Forwarded = true
		return adminv1.NewRevocationsClient(conn).Revoke(ctx, r)
	})
}

// newEntry returns the revocation entry for the certificate or holder t. The entry's author is the gRPC caller in ctx.
func newEntry(ctx context.Context, t *adminv1.RevocationTarget) (revocation.Entry, error) {
	now := time.Now()
	e, err := revocation.OfTarget(t, now)
	if err != nil {
		return e, fmt.Errorf("%w: %w", cluster.ErrInvalid, err)
	}
	if e.Before.After(now.Add(certificate.Backdate)) { // the holder could get no new certificate until then
		return e, fmt.Errorf("%w: %s is in the future for the leader; compare the clocks", cluster.ErrInvalid, e.Before.Format(time.RFC3339))
	}
	e.Author, e.Time = author(ctx), now.UTC().Truncate(time.Millisecond)
	return e, nil
}

func author(ctx context.Context) string {
	who := access.Caller(ctx)
	return cmp.Or(who.Name, who.From)
}

// changeList replaces the revocation list by the result of edit. It runs on the leader.
func (s *Service) changeList(ctx context.Context, edit func(revocation.List) (revocation.List, error)) error {
	_, err := s.node.ChangeDocument(ctx, fsm.DocumentRevocations, author(ctx), func(d fsm.Document) ([]byte, error) {
		if err := access.CheckRevoked(ctx); err != nil { // the call may have waited behind its own revocation
			return nil, err
		}
		old, err := revocation.Decode(d.Data)
		if err != nil {
			return nil, err
		}
		list, err := edit(old)
		if err != nil || slices.Equal(list, old) {
			return nil, err
		}
		return list.Encode()
	})
	return err
}

// Unrevoke removes an entry from the list.
func (s *Service) Unrevoke(ctx context.Context, r *adminv1.UnrevokeRequest) (*adminv1.UnrevokeResponse, error) {
	return forward.Call(ctx, s.node, s.dialer, r.GetForwarded(), leaderWait, func() (*adminv1.UnrevokeResponse, error) {
		e, err := newEntry(ctx, r.GetTarget())
		if err != nil {
			return nil, err
		}
		out := &adminv1.UnrevokeResponse{}
		return out, s.changeList(ctx, func(l revocation.List) (revocation.List, error) {
			left, removed, ok := l.Without(e)
			remaining := relatedEntries(left, e, r.GetTarget())
			out.Removed, out.Remaining = revocation.ToWire(removed)[0], revocation.ToWire(remaining...)
			switch {
			case ok:
				return left, nil
			case len(remaining) > 0:
				return nil, status.Errorf(codes.NotFound, "no such entry, but one for %s: %s", remaining[0], shell.Command("leasehold tls unrevoke %s", unrevokeArgument(remaining[0])))
			}
			return nil, status.Errorf(codes.NotFound, "%s is not revoked; `leasehold tls revoked` lists what is", cmp.Or(e.Serial, e.Holder()))
		})
	}, func(conn grpc.ClientConnInterface) (*adminv1.UnrevokeResponse, error) {
		r.Forwarded = true
		return adminv1.NewRevocationsClient(conn).Unrevoke(ctx, r)
	})
}

// relatedEntries returns the entries of l that concern the target t. If t is a certificate, these are the entries that revoke it. Otherwise
// they are the entries with the same holder as e, which is the entry made from t.
func relatedEntries(l revocation.List, e revocation.Entry, t *adminv1.RevocationTarget) revocation.List {
	c, _ := x509.ParseCertificate(t.GetCertificate()) // nil for a holder
	return slices.DeleteFunc(slices.Clone(l), func(other revocation.Entry) bool {
		if c != nil {
			return !other.Covers(c, other.Role)
		}
		return certificate.Fold(other.Name) != certificate.Fold(e.Name) || e.Role != "" && other.Role != "" && e.Role != other.Role
	})
}

// unrevokeArgument returns the argument with which `leasehold tls unrevoke` removes an entry.
func unrevokeArgument(e revocation.Entry) string { return cmp.Or(e.Serial, e.Holder()) }
