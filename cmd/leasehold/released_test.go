package main

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/leasehold/leasehold/cluster/health"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

var updateReleased = flag.Bool("update-released", false, "write testdata/released.txt for a new release")

// TestReleasedIsStillThere checks that no command, metric, configuration key or other public interface of the last release was removed. Additions are
// allowed.
func TestReleasedIsStillThere(t *testing.T) {
	root := newRoot("released")
	root.InitDefaultCompletionCmd("released")
	now := slices.Concat(commandLines(root), exitLinesOf(t, root), metricLines(), routeLines(t), jsonLines(t, root),
		keyLines("node ", reflect.TypeFor[config.Config]()), keyLines("agent ", reflect.TypeFor[config.Feeder]()),
		keyLines("router ", reflect.TypeFor[config.Routes]()),
		keyLines("client ", reflect.TypeFor[config.Client]()),
		protoLines(protoFiles(t)...))
	slices.Sort(now)
	const file = "testdata/released.txt"
	released, err := os.ReadFile(file)
	if err != nil && !*updateReleased {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(released)) {
		if line = strings.TrimSpace(line); !slices.Contains(now, line) {
			t.Errorf("gone: %s", line)
		}
	}
	if *updateReleased && !t.Failed() {
		errtest.Must(t, os.WriteFile(file, []byte(strings.Join(slices.Compact(now), "\n")+"\n"), 0o644))
	}
}

// commandLines lists a command with its flags and what it may be given as an argument, and those below it.
func commandLines(c *cobra.Command) []string {
	out := []string{"command " + c.CommandPath()}
	c.InheritedFlags() // adds them to Flags
	c.Flags().VisitAll(func(f *pflag.Flag) {
		out = append(out, fmt.Sprintf("flag %s --%s %s", c.CommandPath(), f.Name, f.Value.Type()))
		if f.Shorthand != "" {
			out = append(out, fmt.Sprintf("flag %s -%s is --%s", c.CommandPath(), f.Shorthand, f.Name))
		}
	})
	for _, a := range c.ValidArgs {
		out = append(out, fmt.Sprintf("argument %s %s", c.CommandPath(), a))
	}
	for _, sub := range c.Commands() {
		out = append(out, commandLines(sub)...)
	}
	return out
}

// exitLinesOf lists the exit statuses that mean more than success and failure, and checks that the help of each command tells them.
// Other tests see the commands end with them.
func exitLinesOf(t *testing.T, root *cobra.Command) (out []string) {
	for _, e := range []struct {
		command, when string
		status        int
	}{
		{"query", "nothing found", query.ExitNothing},
		{"query", "every server answered with an error status", query.ExitRefused},
		{"watch", "every server answered with an error status", query.ExitRefused},
		{"feed push", "everything but the lines that were refused", agent.ExitLines},
		{"ready", "it is not", 1},
	} {
		c, _, err := root.Find(strings.Fields(e.command))
		errtest.Must(t, err)
		if _, told, _ := strings.Cut(c.Long, "Exit status: "); !strings.Contains(told, fmt.Sprintf("%d %s", e.status, e.when)) {
			t.Errorf("the help of %s does not say: %d %s", e.command, e.status, e.when)
		}
		out = append(out, fmt.Sprintf("exit %s %d: %s", c.CommandPath(), e.status, e.when))
	}
	return out
}

// keyLines lists the keys of a configuration by the yaml tags of its type.
func keyLines(prefix string, t reflect.Type) (out []string) {
	for t.Kind() == reflect.Slice || t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		if key, _, _ := strings.Cut(f.Tag.Get("yaml"), ","); key != "" && key != "-" {
			out = append(append(out, "key "+prefix+key), keyLines(prefix+key+".", f.Type)...)
		}
	}
	return out
}

// metricLines lists each metric, and each of its labels.
func metricLines() (out []string) {
	node, agent := allMetrics()
	pattern := regexp.MustCompile(`^Desc\{fqName: "(.*?)", help: ".*", constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)
	for _, desc := range slices.Concat(node.descs, agent.descs, routerMetrics().descs) {
		m := pattern.FindStringSubmatch(desc)
		out = append(out, "metric "+m[1])
		for label := range strings.SplitSeq(m[2]+","+m[3], ",") {
			if label != "" {
				out = append(out, fmt.Sprintf("metric %s{%s}", m[1], label))
			}
		}
	}
	return out
}

// routeLines lists the routes that a node serves: a POST to one that is there is refused with 405.
func routeLines(t *testing.T) (out []string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	s := health.New(func() []string { return nil }, nil, prometheus.NewRegistry(), nil)
	s.ServeProfiles()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx, l) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	for _, path := range []string{"/livez", "/readyz", "/readyz/watch", "/metrics", "/debug/pprof/", "/debug/pprof/profile", "/debug/pprof/trace"} {
		r, err := http.Post("http://"+l.Addr().String()+path, "text/plain", nil)
		errtest.Must(t, err)
		r.Body.Close()
		if r.StatusCode == http.StatusMethodNotAllowed {
			out = append(out, "route GET "+path)
		}
	}
	return out
}

// protoFiles returns the descriptor of every .proto file in the folder proto, so that a new file cannot be forgotten.
func protoFiles(t *testing.T) (files []protoreflect.FileDescriptor) {
	t.Helper()
	errtest.Must(t, fs.WalkDir(os.DirFS("../../proto"), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".proto") {
			return err
		}
		file, err := protoregistry.GlobalFiles.FindFileByPath(path)
		if err != nil {
			return fmt.Errorf("find proto/%s in the program: %w", path, err)
		}
		files = append(files, file)
		return nil
	}))
	return files
}

// protoLines lists the methods, messages and enumerations of gRPC contracts.
func protoLines(files ...protoreflect.FileDescriptor) (out []string) {
	for _, f := range files {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				m := methods.Get(j)
				out = append(out, fmt.Sprintf("rpc %s %s %s %v %v", m.FullName(), m.Input().FullName(), m.Output().FullName(),
					m.IsStreamingClient(), m.IsStreamingServer()))
			}
		}
		for i := range f.Enums().Len() {
			values := f.Enums().Get(i).Values()
			for j := range values.Len() {
				out = append(out, fmt.Sprintf("enum %s %d", values.Get(j).FullName(), values.Get(j).Number()))
			}
		}
		out = append(out, messageLines(f.Messages())...)
	}
	return out
}

func messageLines(messages protoreflect.MessageDescriptors) (out []string) {
	for i := range messages.Len() {
		m := messages.Get(i)
		for j := range m.Fields().Len() {
			d := m.Fields().Get(j)
			out = append(out, fmt.Sprintf("field %s %d %s %s", d.FullName(), d.Number(), d.Kind(), d.Cardinality()))
		}
		out = append(out, messageLines(m.Messages())...)
	}
	return out
}
