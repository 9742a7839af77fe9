package query_test

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
)

// loneNode has no majority.
type loneNode struct{ *leasequerytest.State }

func (n loneNode) ViewAlone() partial.View { return loneView{n.Latest()} }

type loneView struct{ proof.View }

func (v loneView) Now() binding.Time { return v.Clock() }
func (loneView) Reason() string      { return wording.PartialAnswer }
func (loneView) Recent() bool        { return false }

func (loneView) CatchUp(context.Context, time.Duration) bool { return false }

func TestPartialAnswerIsPrintedOnRequest(t *testing.T) {
	state := leasequerytest.New()
	state.SetLinks(leasequerytest.Link{ID: 1, Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:1::/64")}})
	state.SetBindings(leasequerytest.Binding{Link: 1, DUID: "\x00\x03\x00\x01client",
		Kind: binding.PD, Prefix: netip.MustParsePrefix("2001:db8:8000::/56"), Valid: 7200, IAID: 1, LastTransaction: state.Now()})
	server := serve(t, leasequery.Requestor{Prefixes: []netip.Prefix{netip.MustParsePrefix("::1/128")}}, loneNode{state})
	for args, want := range map[string]struct {
		clients int
		hint    string
	}{
		"2001:db8:8000::/56":           {0, "add --partial"},
		"2001:db8:8000::/56 --partial": {1, "leases may be missing"},
		"2001:db8:1::9 --partial":      {0, "has no such lease"},
	} {
		c := query.QueryCommand()
		var out strings.Builder
		c.SetArgs(append(strings.Fields(args), "--json", "--rounds", "1", "--server", server+","+server))
		c.SetOut(&out)
		c.SetErr(io.Discard)
		c.SilenceUsage = true
		status, _ := errors.AsType[cli.ExitStatus](c.ExecuteContext(t.Context()))
		if status.Code != query.ExitRefused || !strings.Contains(status.Message, want.hint) || strings.Count(out.String(), "\n") != want.clients {
			t.Errorf("%s: %+v after %q", args, status, out.String())
		}
	}
}
