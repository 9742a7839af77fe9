package systemtest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/revocation"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// everyCall has a request for each gRPC call that only the leader carries out, and nil for those that any node answers without a change.
func everyCall() map[string]proto.Message {
	policy := &adminv1.ChangePolicyRequest{Policy: []byte(`{"sensitive_options":[18]}`), AnyVersion: true, Force: true}
	calls := map[string]proto.Message{
		"Ingest.Feed":                &ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{Hello: &ingestv1.Hello{Source: "feeder1", Epoch: 1}}},
		"Admin.Join":                 &adminv1.JoinRequest{Id: "3671d1d3-1e51-4886-acfc-0e7f054d5af9", Name: "node9", RaftAddress: "127.0.0.1:1", GrpcAddress: "127.0.0.1:2"},
		"Admin.Leave":                &adminv1.LeaveRequest{},
		"Admin.Remove":               &adminv1.RemoveRequest{Id: "node2"},
		"Admin.TransferLeadership":   &adminv1.TransferLeadershipRequest{},
		"Sources.Forget":             &adminv1.ForgetRequest{Source: "feeder1"},
		"Grace.SetGrace":             &adminv1.SetGraceRequest{},
		"Policy.Get":                 &adminv1.GetPolicyRequest{},
		"Policy.Preview":             policy,
		"Policy.Change":              policy,
		"Revocations.Revoke":         &adminv1.RevokeRequest{Target: &adminv1.RevocationTarget{Name: "alice"}},
		"Revocations.PlanRevocation": &adminv1.PlanRevocationRequest{Target: &adminv1.RevocationTarget{Name: "alice"}},
		"Revocations.Unrevoke":       &adminv1.UnrevokeRequest{Target: &adminv1.RevocationTarget{Name: "operator1"}},
	}
	for name := range strings.FieldsSeq(`Admin.Status Admin.Members Admin.ListBindings Admin.ListConflicts Admin.Links Admin.Sources Admin.SaveSnapshot Search.Find
		Relays.ListRelays Relays.CountLeases Relays.CountLinks Relays.ListRequestors Monitor.GetOverview Monitor.GetFacts Policy.Files
		Revocations.ListRevocations Revocations.NodeCertificate Peer.ReadIndex Peer.Term Peer.Describe Proofs.Prove Events.Follow Events.ReportArchive
		EventKeeping.KeepEvents`) {
		calls[name] = nil
	}
	return calls
}

// protoMethods returns the calls of the project's proto files.
func protoMethods() (all []protoreflect.MethodDescriptor) {
	for file := range protoregistry.GlobalFiles.RangeFiles {
		for i := range file.Services().Len() {
			if s := file.Services().Get(i); strings.HasPrefix(string(s.FullName()), "leasehold.") {
				for j := range s.Methods().Len() {
					all = append(all, s.Methods().Get(j))
				}
			}
		}
	}
	return all
}

// dial connects to a node's gRPC port with the certificate of a holder.
func (r *revoking) dial(as string, n *localcluster.Node) *grpc.ClientConn {
	c, err := mtls.Load(mtls.Config{Mode: mtls.Required, Certificate: r.path(as + ".pem"), Key: r.path(as + ".key"), CA: r.path("cluster-ca.pem")})
	errtest.Must(r.t, err)
	conn, err := grpc.NewClient(n.GRPC, grpc.WithTransportCredentials(c.Transport()))
	errtest.Must(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	return conn
}

// firstAnswer makes a call of any kind, and returns the error of its first answer.
func firstAnswer(ctx context.Context, conn *grpc.ClientConn, m protoreflect.MethodDescriptor, request proto.Message) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: m.IsStreamingServer(), ClientStreams: m.IsStreamingClient()}, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()))
	if err != nil {
		return err
	}
	_ = s.SendMsg(request) // RecvMsg returns the reason
	return s.RecvMsg(&emptypb.Empty{})
}

func TestRevokedKeyAtANodeThatHasMissedIt(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRevoking(t)
	ctx, calls, behind := clitest.Deadline(t, 5*time.Minute), everyCall(), r.Nodes[2]

	// The node hears the leader but takes no list, because its own seems newer. It must never lead.
	errtest.Must(t, behind.Kill())
	cfg, _, err := config.Load(behind.Config, nil)
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(filepath.Join(cfg.DataDir, revocation.File), []byte(`{"changed_ms":9000000000000}`), 0o600))
	errtest.Must(t, behind.Configure("cluster.non_voter=true", "cluster.bootstrap_expect=0"))
	r.run("alice", r.GRPC()[:2], "leader is node1", "transfer-leadership", "node1")
	for _, n := range r.Nodes[:2] {
		errtest.Must(t, n.AwaitReady(ctx))
	}
	errtest.Must(t, behind.Start())
	r.run("alice", r.GRPC(), `"voter":false`, "members", "--json")

	conns := map[string]*grpc.ClientConn{}
	for role, name := range map[string]string{"node": "node9", "feeder": "feeder1", "operator": "operator1", "reader": "reader1", "support": "support1"} {
		r.issue(role, name)
		conns[name] = r.dial(name, behind)
	}
	var session ingestv1.Ingest_FeedClient
	clitest.Until(t, ctx, "a feeder has a session", func() bool {
		session, err = ingestv1.NewIngestClient(conns["feeder1"]).Feed(ctx)
		return err == nil && session.SendMsg(calls["Ingest.Feed"]) == nil && session.RecvMsg(&emptypb.Empty{}) == nil
	})
	for name := range conns {
		r.run("alice", r.GRPC()[:2], "revoked the certificates", "tls", "revoke", name)
	}
	r.run("operator1", []string{behind.GRPC}, "no certificate is revoked", "tls", "revoked")

	_ = session.Send(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Batch{Batch: &ingestv1.Batch{Sequence: 1}}}) // Recv returns the reason
	if answer, err := session.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("a session from before the revocation goes on: %v, %v", answer, err)
	}
	for _, m := range protoMethods() {
		name := fmt.Sprintf("%s.%s", m.Parent().Name(), m.Name())
		request, listed := calls[name]
		if !listed {
			t.Fatalf("everyCall lacks %s", name)
		}
		judged := request == nil
		for as, conn := range conns {
			clitest.Until(t, ctx, as+" is refused for "+name, func() bool {
				err := firstAnswer(ctx, conn, m, cmp.Or[proto.Message](request, &emptypb.Empty{}))
				if request != nil && err == nil {
					t.Fatalf("the revoked %s may call %s", as, name)
				}
				revoked := strings.Contains(status.Convert(err).Message(), certificate.ErrRevoked.Error())
				judged = judged || revoked
				return request == nil || revoked || status.Code(err) == codes.PermissionDenied
			})
		}
		if !judged {
			t.Errorf("no call of %s has reached the leader", name)
		}
	}
	r.run("alice", []string{behind.GRPC}, "version: 0", "policy", "get")
	r.run("alice", r.GRPC()[:2], "operator1", "tls", "revoked")
	members, err := adminv1.NewAdminClient(r.dial("alice", r.Nodes[0])).Members(ctx, &adminv1.MembersRequest{})
	if err != nil || len(members.GetMembers()) != 3 {
		t.Errorf("members: %v, %v", members, err)
	}
}
