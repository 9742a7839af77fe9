package policy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/access"
	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/bulk"
)

const (
	leaderWait  = 5 * time.Second // how long a call waits for a leader; this is long enough for an election
	fileTimeout = 3 * time.Second // how long to wait for a member to send the policy in its file
)

// Service is the gRPC service Policy of a node.
type Service struct {
	adminv1.UnimplementedPolicyServer
	Node      *cluster.Node
	Dialer    forward.Dialer
	Store     *Store
	File      func() config.Policy     // what the node's file adds now
	Connected func() []bulk.Connection // the requestors that are connected to the node
	Answered  *Answered
	Leases    func(context.Context) Leases // counts the leases; nil if that takes too long
	IPv4      bool                         // whether the node answers DHCPv4 leasequery
}

// Get returns the newest policy, or a former one.
func (s *Service) Get(ctx context.Context, r *adminv1.GetPolicyRequest) (*adminv1.GetPolicyResponse, error) {
	return forward.Call(ctx, s.Node, s.Dialer, r.GetForwarded(), leaderWait, func() (*adminv1.GetPolicyResponse, error) {
		all := versions(s.Node.Document(fsm.DocumentPolicy))
		i := slices.IndexFunc(all, func(d fsm.Document) bool { return r.Version == nil || d.Version == r.GetVersion() })
		if i < 0 {
			return nil, status.Errorf(codes.NotFound, "the cluster has no version %d of the policy: it keeps %d to %d", r.GetVersion(), all[len(all)-1].Version, all[0].Version)
		}
		p, err := s.Store.Of(all[i])
		if err != nil {
			return nil, err
		}
		out := &adminv1.GetPolicyResponse{Author: all[i].Author, ChangedMs: int64(all[i].Time)}
		if r.GetHistory() {
			out.History = s.Store.history(all)
		}
		out.Policy, err = json.Marshal(p)
		return out, err
	}, func(conn grpc.ClientConnInterface) (*adminv1.GetPolicyResponse, error) {
		r.Forwarded = true
		return adminv1.NewPolicyClient(conn).Get(ctx, r)
	})
}

// Preview returns what Change would do.
func (s *Service) Preview(ctx context.Context, r *adminv1.ChangePolicyRequest) (*adminv1.ChangePolicyResponse, error) {
	return forward.Call(ctx, s.Node, s.Dialer, r.GetForwarded(), leaderWait, func() (*adminv1.ChangePolicyResponse, error) {
		out, _, err := s.plan(ctx, s.Node.Document(fsm.DocumentPolicy), r, s.fetchFiles(ctx))
		return out, err
	}, func(conn grpc.ClientConnInterface) (*adminv1.ChangePolicyResponse, error) {
		r.Forwarded = true
		return adminv1.NewPolicyClient(conn).Preview(ctx, r)
	})
}

// Change replaces the policy, and returns when every ready node enforces the new one.
func (s *Service) Change(ctx context.Context, r *adminv1.ChangePolicyRequest) (*adminv1.ChangePolicyResponse, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), config.ChangeTimeout) // the audit log needs the outcome, also if the caller has gone
	defer cancel()
	return forward.Call(ctx, s.Node, s.Dialer, r.GetForwarded(), leaderWait, func() (out *adminv1.ChangePolicyResponse, err error) {
		files := s.fetchFiles(ctx)
		d, err := s.Node.ChangeDocument(ctx, fsm.DocumentPolicy, access.Caller(ctx).String(), func(old fsm.Document) ([]byte, error) {
			if err := access.CheckRevoked(ctx); err != nil { // the call may have waited behind its own revocation
				return nil, err
			}
			var next config.Policy
			if out, next, err = s.plan(ctx, old, r, files); err != nil || len(out.GetChanges()) == 0 {
				return nil, err
			}
			if why := policydoc.ExplainRefusal(out); why != "" && !r.GetForce() {
				return nil, status.Error(codes.FailedPrecondition, why)
			}
			return encodeWithHistory(old, next)
		})
		if err != nil {
			return nil, err
		}
		out.Version, out.Summary = d.Version, fmt.Sprintf("version %d: %s", d.Version, out.GetSummary())
		return out, nil
	}, func(conn grpc.ClientConnInterface) (*adminv1.ChangePolicyResponse, error) {
		r.Forwarded = true
		return adminv1.NewPolicyClient(conn).Change(ctx, r)
	})
}

// plan validates a new policy, and works out what it would change. It compares the new policy with the current one in d, and with the members' files.
func (s *Service) plan(ctx context.Context, d fsm.Document, r *adminv1.ChangePolicyRequest, files []*adminv1.PolicyFile) (*adminv1.ChangePolicyResponse, config.Policy, error) {
	next, err := policydoc.FromJSON(r.GetPolicy())
	if err == nil {
		err = next.Check()
	}
	if err != nil {
		return nil, next, status.Error(codes.InvalidArgument, err.Error())
	}
	old, err := s.Store.Of(d)
	if err != nil && !r.GetAnyVersion() { // with force it can be replaced
		return nil, next, err
	}
	out, changes := &adminv1.ChangePolicyResponse{Version: d.Version, Summary: "no change"}, policydoc.Diff(old, next)
	switch {
	case len(changes) == 0: // also for a call that is repeated because its outcome was not known
		return out, next, nil
	case next.Version != d.Version && !r.GetAnyVersion():
		return nil, next, status.Errorf(codes.Aborted, "nothing was changed: this policy was made from version %d, but the cluster has version %d%s. "+
			"Make your change in what `leasehold policy get` prints now, or use --force to replace it", next.Version, d.Version, policydoc.DescribeLastChange(d.Author, int64(d.Time)))
	}
	for _, c := range changes {
		out.Changes = append(out.Changes, c.String())
	}
	out.Changes, out.Summary = policydoc.Shorten(out.Changes, maxChanges), policydoc.Summarize(changes)
	if !r.GetRollback() {
		out.Unrestricted = liftedRestrictions(old, next)
	}
	u := usage{leases: sync.OnceValue(func() Leases { return s.Leases(ctx) }), mayMissRequestors: mayMissRequestors(d, files), until: time.Now().Add(compareTimeout)}
	err = addEffects(out, old, next, changes, files, &u)
	for _, stanza := range next.Requestors {
		if s.IPv4 && stanza.SeesNoIPv4() {
			out.Notes = append(out.Notes, fmt.Sprintf("DHCPv4 queries of %s are refused: its key restricted %s", policydoc.StanzaName(stanza), config.NoIPv4))
		}
	}
	return out, next, err
}

// maxChanges is the maximum number of diff lines in the response to a change of the policy.
const maxChanges = 2000

// Files returns what the file of each member adds to the policy.
func (s *Service) Files(ctx context.Context, r *adminv1.PolicyFilesRequest) (*adminv1.PolicyFilesResponse, error) {
	if r.GetOwn() {
		return &adminv1.PolicyFilesResponse{Files: []*adminv1.PolicyFile{s.ownFile()}}, nil
	}
	return &adminv1.PolicyFilesResponse{Files: s.fetchFiles(ctx)}, nil
}

func (s *Service) ownFile() *adminv1.PolicyFile {
	f := s.Answered.listRequestors(false)
	f.Node, f.Policy = s.Node.Name(), []byte(policydoc.Compact(s.File()))
	for _, c := range s.Connected() {
		f.Connected = append(f.Connected, &adminv1.ConnectedRequestor{Address: c.Address.String(), Names: c.Names, Subscribed: c.Subscribed})
	}
	return f
}

// fetchFiles asks all members in parallel for the policy in their files, and for their requestors.
func (s *Service) fetchFiles(ctx context.Context) []*adminv1.PolicyFile {
	ctx, cancel := context.WithTimeout(ctx, fileTimeout)
	defer cancel()
	members := s.Node.Members()
	files := make([]*adminv1.PolicyFile, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			var err error
			if files[i], err = s.fetchFile(ctx, m); err != nil {
				files[i] = &adminv1.PolicyFile{Node: m.Name, Error: admin.PlainReason(err)}
			}
		})
	}
	asking.Wait()
	slices.SortFunc(files, func(a, b *adminv1.PolicyFile) int { return strings.Compare(a.GetNode(), b.GetNode()) })
	return files
}

func (s *Service) fetchFile(ctx context.Context, m cluster.Member) (*adminv1.PolicyFile, error) {
	if m.ID == s.Node.ID() {
		return s.ownFile(), nil
	}
	conn, err := s.Dialer.Conn(m.GRPCAddress)
	if err != nil {
		return nil, err
	}
	r, err := adminv1.NewPolicyClient(conn).Files(ctx, &adminv1.PolicyFilesRequest{Own: true})
	switch {
	case err != nil:
		return nil, err
	case len(r.GetFiles()) != 1:
		return nil, fmt.Errorf("it sent %d files", len(r.GetFiles()))
	}
	return r.GetFiles()[0], nil
}
