package access_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	peerv1 "github.com/leasehold/leasehold/proto/peer/v1"
)

// mayCall is who may call each method. "passing on" is a node whose request says that it is for somebody else.
var mayCall = map[string]string{
	"/leasehold.peer.v1.Peer/ReadIndex":                                "node",
	"/leasehold.peer.v1.Peer/Term":                                     "node",
	"/leasehold.peer.v1.Peer/Describe":                                 "node",
	"/leasehold.ingest.v1.Ingest/Feed":                                 "feeder, passing on",
	"/leasehold.admin.v1.Admin/Join":                                   "node, operator, passing on",
	"/leasehold.admin.v1.Admin/Remove":                                 "node, operator, passing on",
	"/leasehold.admin.v1.Admin/TransferLeadership":                     "node, operator, passing on",
	"/leasehold.admin.v1.Admin/Leave":                                  "operator",
	"/leasehold.admin.v1.Admin/Sources":                                "node, operator, passing on, reader, support",
	"/leasehold.admin.v1.Admin/Status":                                 "feeder, node, operator, reader, support",
	"/leasehold.admin.v1.Admin/Members":                                "node, operator, reader, support",
	"/leasehold.admin.v1.Admin/Links":                                  "node, operator, reader, support",
	"/leasehold.admin.v1.Admin/ListBindings":                           "operator",
	"/leasehold.admin.v1.Admin/ListConflicts":                          "operator",
	"/leasehold.admin.v1.Admin/SaveSnapshot":                           "node, operator",
	"/leasehold.admin.v1.EventKeeping/KeepEvents":                      "node",
	"/leasehold.admin.v1.Events/Follow":                                "operator, support",
	"/leasehold.admin.v1.Events/ReportArchive":                         "operator, support",
	"/leasehold.admin.v1.Search/Find":                                  "operator, support",
	"/leasehold.admin.v1.Sources/Forget":                               "operator, passing on",
	"/leasehold.admin.v1.Grace/SetGrace":                               "operator, passing on",
	"/leasehold.ingest.v1.Proofs/Prove":                                "node",
	"/leasehold.admin.v1.Revocations/Revoke":                           "operator, passing on",
	"/leasehold.admin.v1.Revocations/PlanRevocation":                   "operator, passing on",
	"/leasehold.admin.v1.Revocations/Unrevoke":                         "operator, passing on",
	"/leasehold.admin.v1.Revocations/ListRevocations":                  "node, operator",
	"/leasehold.admin.v1.Revocations/NodeCertificate":                  "node",
	"/leasehold.admin.v1.Policy/Get":                                   "operator, passing on",
	"/leasehold.admin.v1.Policy/Preview":                               "operator, passing on",
	"/leasehold.admin.v1.Policy/Change":                                "operator, passing on",
	"/leasehold.admin.v1.Policy/Files":                                 "node, operator, reader, support",
	"/leasehold.admin.v1.Monitor/GetOverview":                          "node, operator, reader, support",
	"/leasehold.admin.v1.Monitor/GetFacts":                             "node",
	"/leasehold.admin.v1.Relays/ListRelays":                            "node, operator, reader, support",
	"/leasehold.admin.v1.Relays/CountLeases":                           "node, operator, reader, support",
	"/leasehold.admin.v1.Relays/CountLinks":                            "node, operator, reader, support",
	"/leasehold.admin.v1.Relays/ListRequestors":                        "node",
	"/grpc.health.v1.Health/Check":                                     "feeder, node, operator, reader, support",
	"/grpc.health.v1.Health/List":                                      "feeder, node, operator, reader, support",
	"/grpc.health.v1.Health/Watch":                                     "feeder, node, operator, reader, support",
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":        "operator",
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo":   "", // no rule, as any other method that is new
	"/leasehold.access.test.Unknown/MethodThatSomebodyAddsWithoutRule": "",
}

// registerAll registers every service of a node, and one that nobody has thought of.
func registerAll(s *grpc.Server) {
	healthv1.RegisterHealthServer(s, health.NewServer())
	adminv1.RegisterMonitorServer(s, adminv1.UnimplementedMonitorServer{})
	adminv1.RegisterPolicyServer(s, adminv1.UnimplementedPolicyServer{})
	adminv1.RegisterRelaysServer(s, adminv1.UnimplementedRelaysServer{})
	reflection.Register(s)
	registerOwn(s)
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "leasehold.access.test.Unknown", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{{
		MethodName: "MethodThatSomebodyAddsWithoutRule",
		Handler: func(_ any, ctx context.Context, decode func(any) error, i grpc.UnaryServerInterceptor) (any, error) {
			request := &adminv1.LeaveRequest{}
			if err := decode(request); err != nil {
				return nil, err
			}
			info := &grpc.UnaryServerInfo{FullMethod: "/leasehold.access.test.Unknown/MethodThatSomebodyAddsWithoutRule"}
			return i(ctx, request, info, func(context.Context, any) (any, error) { return &adminv1.LeaveResponse{}, nil })
		},
	}}}, struct{}{})
}

func registerOwn(s grpc.ServiceRegistrar) {
	ingestv1.RegisterIngestServer(s, feeds{})
	adminv1.RegisterAdminServer(s, adminv1.UnimplementedAdminServer{})
	adminv1.RegisterEventsServer(s, adminv1.UnimplementedEventsServer{})
	adminv1.RegisterEventKeepingServer(s, adminv1.UnimplementedEventKeepingServer{})
	adminv1.RegisterSearchServer(s, adminv1.UnimplementedSearchServer{})
	adminv1.RegisterSourcesServer(s, adminv1.UnimplementedSourcesServer{})
	adminv1.RegisterGraceServer(s, adminv1.UnimplementedGraceServer{})
	ingestv1.RegisterProofsServer(s, ingestv1.UnimplementedProofsServer{})
	adminv1.RegisterRevocationsServer(s, adminv1.UnimplementedRevocationsServer{})
	peerv1.RegisterPeerServer(s, peerv1.UnimplementedPeerServer{})
}

// feeds takes sessions as ingest does, by their first request, and each further request with an answer.
type feeds struct {
	ingestv1.UnimplementedIngestServer
}

// Feed serves a session.
func (feeds) Feed(stream ingestv1.Ingest_FeedServer) error {
	for {
		if _, err := stream.Recv(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("session: %w", err)
		}
		if err := stream.Send(&ingestv1.FeedResponse{}); err != nil {
			return err
		}
	}
}

// TestEveryMethodIsInTheTable: a method of any service that a node may serve is in the table above, and so in TestWhoMayCallWhat.
func TestEveryMethodIsInTheTable(t *testing.T) {
	real := rpc.NewServer(nil, nil, nil, nil)
	registerOwn(real)
	served := map[string]bool{}
	for service, info := range real.GetServiceInfo() {
		for _, m := range info.Methods {
			served["/"+service+"/"+m.Name] = true
		}
	}
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool { // finds services that the lines above forget
		for i := range f.Services().Len() {
			for j, s := 0, f.Services().Get(i); strings.HasPrefix(string(s.FullName()), "leasehold.") && j < s.Methods().Len(); j++ {
				served["/"+string(s.FullName())+"/"+string(s.Methods().Get(j).Name())] = true
			}
		}
		return true
	})
	if len(served) < 20 {
		t.Fatalf("found only %d methods", len(served))
	}
	for method := range served {
		if mayCall[method] == "" {
			t.Errorf("%s has no rule: say in methodRules and in this table who may call it", method)
		}
	}
}

func TestWhoMayCallWhat(t *testing.T) {
	w := newWorld(t)
	n := newNode(t, "n1", w.load(mtls.Node, "n1", mtls.Required))
	n.serveGRPC(registerAll)
	callers := map[string]credentials.TransportCredentials{"in clear text": nil,
		"without certificate": credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})}
	for _, role := range []mtls.Role{mtls.Node, mtls.Feeder, mtls.Operator, mtls.Reader, mtls.Support} {
		callers[string(role)] = w.load(role, "x", mtls.Required).Transport()
	}
	got := map[string][]string{}
	for who, c := range callers {
		conn := dial(t, n.addr, c)
		for method := range mayCall {
			for _, forwarded := range []bool{false, true} {
				request, canForward := requestOf(t, method, forwarded)
				if forwarded && !canForward {
					continue
				}
				name := who
				if forwarded && who == "node" {
					name = "passing on"
				}
				if err := invoke(t, conn, method, request); passed(t, method, err) {
					got[method] = append(got[method], name)
				} else if want := codes.PermissionDenied; c != nil && who != "without certificate" && status.Code(err) != want {
					t.Errorf("%s calls %s: %v, want %v", who, method, err, want)
				}
			}
		}
	}
	for _, method := range slices.Sorted(maps.Keys(mayCall)) {
		slices.Sort(got[method])
		if who := strings.Join(got[method], ", "); who != mayCall[method] {
			t.Errorf("%s was let through for %q, want %q", method, who, mayCall[method])
		}
	}
}

// requestOf makes a request to a method. canForward is false where a request cannot say that it was passed on.
func requestOf(t *testing.T, method string, forwarded bool) (request proto.Message, canForward bool) {
	t.Helper()
	if method == ingestv1.Ingest_Feed_FullMethodName {
		return &ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{Hello: &ingestv1.Hello{Source: "x", Forwarded: forwarded}}}, true
	}
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(method[1:], "/", ".")))
	if err != nil {
		return &adminv1.LeaveRequest{}, false
	}
	typ, err := protoregistry.GlobalTypes.FindMessageByName(d.(protoreflect.MethodDescriptor).Input().FullName())
	errtest.Must(t, err)
	m := typ.New()
	field := m.Descriptor().Fields().ByName("forwarded")
	if field != nil && forwarded {
		m.Set(field, protoreflect.ValueOfBool(true))
	}
	return m.Interface(), field != nil
}

// invoke calls a method of any kind and returns how it begins.
func invoke(t *testing.T, conn *grpc.ClientConn, method string, request proto.Message) error {
	t.Helper()
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return err
	}
	if err := stream.SendMsg(request); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if err := stream.CloseSend(); err != nil {
		return err
	}
	return stream.RecvMsg(&adminv1.LeaveResponse{})
}

// passed reports whether a call came to its service. The ones here implement nothing, but for health and reflection.
func passed(t *testing.T, method string, err error) bool {
	t.Helper()
	switch status.Code(err) {
	case codes.OK, codes.Unimplemented, codes.NotFound, codes.InvalidArgument:
		return true
	case codes.PermissionDenied, codes.Unauthenticated, codes.Unavailable:
		return false
	}
	if errors.Is(err, io.EOF) {
		return true
	}
	t.Errorf("%s: %v", method, err)
	return false
}
