package status

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestBindingsNamesTheSources: a list is empty for a misspelt source, too.
func TestBindingsNamesTheSources(t *testing.T) {
	fed, unfed := (&clitest.StatusServer{Fed: []string{"kea-a", "kea-b"}}).Start(t), (&clitest.StatusServer{}).Start(t)
	for _, tc := range []struct{ at, source, said string }{
		{fed, "kea", "leasehold: no source is called \"kea\"; there are kea-a, kea-b\n"},
		{fed, "kea-b", ""},
		{fed, "", ""},
		{unfed, "kea", "leasehold: no source is called \"kea\"; none has fed the cluster yet\n"},
	} {
		out, said, err := inProcess(t, "bindings", "--cluster", tc.at, "--source", tc.source)
		if err != nil || out != "" || said != tc.said {
			t.Errorf("--source %q: printed %q, said %q, %v; want %q", tc.source, out, said, err, tc.said)
		}
	}
}

// TestBindingsAreSorted: by address, and not as text. A list that is too long for that comes as the node sends it, and does not begin again at
// another node, behind what is printed.
func TestBindingsAreSorted(t *testing.T) {
	slowtest.Skip(t)
	few := []*adminv1.Binding{{Address: "2001:db8::10"}, {Prefix: "2001:db8:1::/56"}, {Address: "2001:db8::9"}, {Prefix: "2001:db8::/48"}}
	out, _, err := inProcess(t, "bindings", "--cluster", (&clitest.StatusServer{Bindings: few}).Start(t))
	var got []string
	for line := range strings.Lines(out) {
		got = append(got, strings.Fields(line)[0])
	}
	if want := []string{"2001:db8::/48", "2001:db8::9", "2001:db8::10", "2001:db8:1::/56"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v, want %v", got, err, want)
	}

	many := slices.Repeat(few, maxSorted/len(few)+1)
	breaks := &clitest.StatusServer{Bindings: many, Breaks: status.Error(codes.Unavailable, "the node is gone")}
	for _, tc := range []struct {
		at   string
		want error
	}{{(&clitest.StatusServer{Bindings: many}).Start(t), nil}, {breaks.Start(t) + "," + breaks.Start(t), cli.ErrInterrupted}} {
		out, _, err := inProcess(t, "bindings", "--cluster", tc.at)
		if !errors.Is(err, tc.want) || !strings.HasPrefix(out, "2001:db8::10 ") || strings.Count(out, "\n") > len(many) || err == nil && strings.Count(out, "\n") < len(many) {
			t.Errorf("%d lines of %d, %v, want %v", strings.Count(out, "\n"), len(many), err, tc.want)
		}
		// feed push --resync must not take what came before the interruption for everything.
		if out, _, err := inProcess(t, "bindings", "--json", "--cluster", tc.at); !errors.Is(err, tc.want) || strings.HasSuffix(out, "}\n{") != (err != nil) {
			t.Errorf("--json: %v, and the end is %q", err, out[max(0, len(out)-20):])
		}
	}
}

// TestBindingsTakePrefixes: as the command prints them, and as `leasehold query` takes them.
func TestBindingsTakePrefixes(t *testing.T) {
	f := bindingFilter{address: "2001:db8:8000::/56", link: "2001:db8:1::/64"}
	req, err := f.request()
	if err != nil || !slices.Equal(req.GetAddress(), netip.MustParseAddr("2001:db8:8000::").AsSlice()) || req.GetLink() != "2001:db8:1::" {
		t.Errorf("%v, %v", req, err)
	}
	for prefix, want := range map[string]bool{"2001:db8:8000::/56": true, "2001:db8:9000::/56": false} {
		if is, err := f.matchesConflict(&adminv1.Conflict{Prefix: prefix}); is != want || err != nil {
			t.Errorf("a conflict about %s is listed: %v, %v", prefix, is, err)
		}
	}
	for _, f := range []bindingFilter{{address: "2001:db8::/129"}, {link: "192.0.2/24"}, {link: "2001:db8::x"}} {
		if _, err := f.request(); err == nil {
			t.Errorf("%+v is taken", f)
		}
	}
	_, said, err := inProcess(t, "bindings", "--cluster", (&clitest.StatusServer{}).Start(t), "--link", "2001:db8::/32")
	if err != nil || !strings.Contains(said, "not for all links in 2001:db8::/32") {
		t.Errorf("a prefix of many links: %v, said %q", err, said)
	}
}
