package query_test

import (
	"context"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
)

// serve runs a server that has this requestor in its configuration.
func serve(t *testing.T, r leasequery.Requestor, state leasequery.State) string {
	t.Helper()
	policy, err := leasequery.NewPolicy([]leasequery.Requestor{r})
	errtest.Must(t, err)
	server := bulk.New(bulk.Config{}, leasequery.New(leasequery.Config{}, state), policy, nil, nil)
	l, err := net.Listen("tcp", "[::1]:0")
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ran := make(chan error, 1)
	go func() { ran <- server.Run(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		errtest.Must(t, <-ran)
	})
	return l.Addr().String()
}

// TestRefusalIsExplained: who is not in the configuration of a node is told so, and nobody else who gets NotAllowed.
func TestRefusalIsExplained(t *testing.T) {
	for name, tc := range map[string]struct {
		requestor leasequery.Requestor
		explained bool
	}{
		"another address": {leasequery.Requestor{Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8::/32")}}, true},
		"another query type": {leasequery.Requestor{Prefixes: []netip.Prefix{netip.MustParsePrefix("::1/128")},
			QueryTypes: []dhcpv6.QueryType{dhcpv6.QueryByAddress}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := query.QueryCommand()
			var said strings.Builder
			c.SetArgs([]string{"link-address", "2001:db8::1", "--rounds", "1", "--server", serve(t, tc.requestor, leasequerytest.New())})
			c.SetOut(io.Discard)
			c.SetErr(&said)
			err := c.ExecuteContext(t.Context())
			if err == nil || !strings.Contains(said.String(), "NotAllowed") {
				t.Fatalf("%v, said %q; want NotAllowed", err, said.String())
			}
			if explained := strings.Contains(err.Error(), "The node does not answer its own machine. To let all users"); explained != tc.explained {
				t.Errorf("explained %v, want %v: %v", explained, tc.explained, err)
			}
			if line := strings.Contains(err.Error(), "\n  leasehold relays add this-machine ::1\n"); line != tc.explained {
				t.Errorf("the line for this machine is there: %v, want %v: %v", line, tc.explained, err)
			}
		})
	}
}

// TestAnswerAboutPrefixIsExplained: who asks for a prefix learns that the answer is about its first address, and what it means that the
// servers know neither this nor a link.
func TestAnswerAboutPrefixIsExplained(t *testing.T) {
	state := leasequerytest.New()
	state.SetLinks(leasequerytest.Link{ID: 1, Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:1::/64")}})
	var bindings []leasequerytest.Binding
	for kind, prefix := range map[binding.Kind]string{binding.NA: "2001:db8:1::7/128", binding.PD: "2001:db8:8000::/56"} {
		bindings = append(bindings, leasequerytest.Binding{Link: 1, DUID: "\x00\x03\x00\x01client",
			Kind: kind, Prefix: netip.MustParsePrefix(prefix), Preferred: 3600, Valid: 7200, IAID: 1, LastTransaction: 1717200000_000})
	}
	state.SetBindings(bindings...)
	server := serve(t, leasequery.Requestor{Prefixes: []netip.Prefix{netip.MustParsePrefix("::1/128")}}, state)
	for args, want := range map[string]string{
		"2001:db8:8000::/56":         "valid 2h0m0s\n",
		"2001:db8:8000::/36":         "only the lease at 2001:db8:8000::, not all leases in 2001:db8:8000::/36. For all leases on its link: leasehold query link-address 2001:db8:1::7\n",
		"address 2001:db8:8000::/36": "query link-address 2001:db8:1::7\n",
		"2001:db8:9000:ff00::/56":    "\nSo no lease was found: 2001:db8:9000:ff00:: is in no delegated prefix, and on no link that the servers know",
		"link-address 3fff::1":       "\nSo no lease was found: the servers know no link with 3fff::1. `leasehold links` lists the links",
	} {
		c := query.QueryCommand()
		var said strings.Builder
		c.SetArgs(append(strings.Fields(args), "--rounds", "1", "--server", server))
		c.SetOut(&said)
		c.SetErr(&said)
		c.SilenceErrors, c.SilenceUsage = true, true
		if err := c.ExecuteContext(t.Context()); err != nil {
			said.WriteString(err.Error())
		}
		if !strings.HasSuffix(said.String(), want) {
			t.Errorf("%s: %s\nwant at the end: %s", args, said.String(), want)
		}
	}
}
