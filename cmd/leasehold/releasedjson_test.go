package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/events"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/operator"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/relays"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/revoke"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/bench"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/revocation"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// jsonLines lists the fields of all JSON that programs read, each with its type: where every value that can be left out is there.
func jsonLines(t *testing.T, root *cobra.Command) []string {
	t.Helper()
	out := slices.Concat(
		fieldsOf(t, "leasehold snapshot save", operator.SnapshotJSON("file", filled[fsm.SnapshotInfo]())),
		fieldsOf(t, "leasehold snapshot backup", operator.SnapshotJSON("file", filled[fsm.SnapshotInfo]())),
		fieldsOf(t, "leasehold snapshot inspect", operator.SnapshotJSON("file", filled[fsm.SnapshotInfo]())),
		fieldsOf(t, "leasehold snapshot restore", operator.RestoredJSON(filled[cluster.Restored]())),
		fieldsOf(t, "leasehold recover", operator.RecoveredJSON(filled[cluster.Recovered]())),
		fieldsOf(t, "leasehold recover inspect", operator.InspectionJSON(filled[cluster.Inspection]())),
		fieldsOf(t, "leasehold tls ca", filled[certfolder.Files]()),
		fieldsOf(t, "leasehold tls server", filled[certfolder.Files]()),
		fieldsOf(t, "leasehold tls requestor", filled[certfolder.Files]()),
		fieldsOf(t, "leasehold tls cluster-ca", filled[certfolder.Issued]()),
		fieldsOf(t, "leasehold tls node", filled[certfolder.Issued]()),
		fieldsOf(t, "leasehold tls feeder", filled[certfolder.Issued]()),
		fieldsOf(t, "leasehold tls operator", filled[certfolder.Issued]()),
		fieldsOf(t, "leasehold tls reader", filled[certfolder.Issued]()),
		fieldsOf(t, "leasehold tls support", filled[certfolder.Issued]()),
		fieldsOf(t, "leasehold tls revoke", filled[revocation.Entry]()),
		fieldsOf(t, "leasehold tls revoked", filled[revocation.Entry]()),
		fieldsOf(t, "leasehold tls unrevoke", filled[revoke.Unrevoked]()),
		fieldsOf(t, "leasehold doctor", filled[diagnose.Object]()),
		fieldsOf(t, "leasehold policy get", filled[policy.Object]()),
		fieldsOf(t, "leasehold policy apply", filled[policy.ChangeObject]()),
		fieldsOf(t, "leasehold policy history", filled[policy.VersionObject]()),
		fieldsOf(t, "leasehold policy rollback", filled[policy.ChangeObject]()),
		fieldsOf(t, "leasehold events", filled[events.Object]()),
		fieldsOf(t, "leasehold history", filled[archive.AnswerObject]()),
		fieldsOf(t, "leasehold policy import", filled[policy.ChangeObject]()),
		fieldsOf(t, "leasehold relays", filled[relays.Object]()),
		fieldsOf(t, "leasehold relays add", filled[policy.ChangeObject]()),
		fieldsOf(t, "leasehold relays remove", filled[policy.ChangeObject]()),
		fieldsOf(t, "leasehold routes", filled[router.Event]()),
		fieldsOf(t, "leasehold find", filled[clientinfo.Client]()),
		fieldsOf(t, "leasehold feed push --ack", filled[agent.AckLine]()),
		fieldsOf(t, "cluster.json", filled[localcluster.Cluster]()),
		fieldsOf(t, "bench/latest.json", filled[[]bench.Row]()),
		relayLines(t),
	)
	address := serveFilled(t)
	for _, args := range []string{
		"status", "members", "sources", "links", "bindings", "bindings --conflicts", "leave", "remove node", "transfer-leadership",
		"join --id id --name name --raft raft --grpc grpc", "sources forget name --all", "sources grace 1h",
		"sources maintenance name server", "sources retire name",
	} {
		printed, said, err := inProcess(t, append(strings.Fields(args), "--json", "--cluster", address)...)
		if err != nil {
			t.Fatalf("%s: %v\n%s", args, err, said)
		}
		command, _, _ := strings.Cut(args, " --id")
		command, _, _ = strings.Cut(strings.TrimSuffix(command, " 1h"), " name")
		out = append(out, fieldLines(t, "leasehold "+strings.TrimSuffix(command, " node"), []byte(printed))...)
	}
	for _, line := range commandLines(root) {
		command, ok := strings.CutSuffix(line, " --json bool")
		command = strings.TrimPrefix(command, "flag ")
		if ok && !slices.ContainsFunc(out, func(l string) bool { return strings.HasPrefix(l, "json "+command+" .") }) {
			t.Errorf("%s has --json, and its fields are not listed here", command)
		}
	}
	return out
}

// relayLines lists what query and watch print.
func relayLines(t *testing.T) (out []string) {
	client, event := filled[requestor.Client](), filled[requestor.Event]()
	b, err := client.AppendJSON(nil)
	errtest.Must(t, err)
	out = fieldLines(t, "leasehold query", b)
	event.Client, event.Err = &client, errors.New("why")
	for event.Kind = requestor.EventSubscribed; event.Kind <= requestor.EventTerminated; event.Kind++ {
		if b, err = event.AppendJSON(nil); err != nil {
			t.Fatal(err)
		}
		out = append(append(out, fmt.Sprintf("json leasehold watch .event %q", event.Kind)), fieldLines(t, "leasehold watch", b)...)
	}
	return out
}

// serveFilled is a node that answers each call of its administration with a message that has every field.
func serveFilled(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	s := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		name, _ := grpc.MethodFromServerStream(stream)
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(name[1:], "/", ".")))
		if err != nil {
			return err
		}
		m := found.(protoreflect.MethodDescriptor)
		request, err := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
		if err != nil {
			return err
		}
		answer, err := protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())
		if err != nil {
			return err
		}
		message := answer.New().Interface()
		populate(reflect.ValueOf(message).Elem())
		return errors.Join(stream.RecvMsg(request.New().Interface()), stream.SendMsg(message))
	}))
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func filled[T any]() (v T) {
	populate(reflect.ValueOf(&v).Elem())
	return v
}

// populate gives every exported field a value that is not zero, and every list an element.
func populate(v reflect.Value) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[netip.Addr]():
		v.Set(reflect.ValueOf(netip.IPv6Loopback()))
	case v.Type() == reflect.TypeFor[netip.Prefix]():
		v.Set(reflect.ValueOf(netip.PrefixFrom(netip.IPv6Loopback(), 128)))
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("text")
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		populate(v.Elem())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		populate(v.Index(0))
	case v.Kind() == reflect.Struct:
		for _, f := range v.Fields() {
			populate(f)
		}
	}
}

func fieldsOf(t *testing.T, from string, v any) []string {
	t.Helper()
	b, err := json.Marshal(v)
	errtest.Must(t, err)
	return fieldLines(t, from, b)
}

// fieldLines lists the fields of JSON objects, each as jq names it.
func fieldLines(t *testing.T, from string, b []byte) (out []string) {
	t.Helper()
	var list func(path string, v any)
	list = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for key, value := range v {
				list(path+"."+key, value)
			}
		case []any:
			out = append(out, fmt.Sprintf("json %s %s list", from, path))
			for _, value := range v {
				list(path+"[]", value)
			}
		case float64:
			out = append(out, fmt.Sprintf("json %s %s number", from, path))
		default:
			out = append(out, fmt.Sprintf("json %s %s %T", from, path, v))
		}
	}
	for d := json.NewDecoder(bytes.NewReader(b)); ; {
		var v any
		if err := d.Decode(&v); errors.Is(err, io.EOF) {
			return out
		} else if err != nil {
			t.Fatalf("%s: %v\n%s", from, err, b)
		}
		list("", v)
	}
}
