package status

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/safejson"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// conflictObject is a line of `bindings --conflicts --json`.
type conflictObject struct {
	Address string      `json:"address,omitempty"`
	Prefix  string      `json:"prefix,omitempty"`
	Kind    string      `json:"kind"`
	Why     string      `json:"why"`
	First   int64       `json:"first"`
	Last    int64       `json:"last"`
	Lost    claimObject `json:"lost"`
	Won     claimObject `json:"won"`
}

// claimObject is one source's version of a binding in a conflict.
type claimObject struct {
	Source          string `json:"source"`
	DUID            string `json:"duid"`
	MAC             string `json:"mac,omitempty"` // identifies a DHCPv4 client, which has no DUID
	IAID            uint32 `json:"iaid"`
	Valid           uint32 `json:"valid"`
	LastTransaction int64  `json:"last_transaction"`
	State           string `json:"state"`
}

// listConflicts prints the conflicts between sources. The node returns all of them and the filters are applied here, because there are few.
func (f *bindingFilter) listConflicts(cmd *cobra.Command, call *cli.AdminCall) error {
	byLocation := f.relayID != "" || f.remoteID != "" || f.link != ""
	byFamily := f.mac != "" || f.ipv4 || f.ipv6 // --mac implies IPv4
	if byLocation || byFamily {
		return errors.New("--conflicts goes with --address, --client-id and --source only")
	}
	return call.Do(cmd.Context(), func(ctx context.Context, admin adminv1.AdminClient) error {
		r, err := admin.ListConflicts(ctx, &adminv1.ListConflictsRequest{Consistent: f.consistent})
		if err != nil {
			return err
		}
		if err := f.printConflicts(cmd.OutOrStdout(), r, call.JSON); err != nil {
			return fmt.Errorf("write conflicts: %w", err)
		}
		warnOfUnknownSource(ctx, admin, f.source, cmd.ErrOrStderr())
		return warnOfMissingConflicts(cmd.ErrOrStderr(), r)
	})
}

func (f *bindingFilter) printConflicts(out io.Writer, r *adminv1.ListConflictsResponse, asJSON bool) error {
	w := bufio.NewWriter(out)
	enc := safejson.NewEncoder(w)
	for _, c := range r.GetConflicts() {
		match, err := f.matchesConflict(c)
		switch {
		case err != nil:
			return err
		case !match:
			continue
		case asJSON:
			err = enc.Encode(conflictJSON(c))
		default:
			err = printConflict(w, c)
		}
		if err != nil {
			return err
		}
	}
	return w.Flush()
}

// warnOfMissingConflicts prints a warning if the node's list of conflicts may be incomplete, and gives the reason.
func warnOfMissingConflicts(w io.Writer, r *adminv1.ListConflictsResponse) error {
	if since := r.GetSinceMs(); since > 0 {
		if _, err := terminal.Fprintf(w, "Conflicts from before %s, when this node started or took a snapshot, appear after each source has sent all leases again.\n", formatUnixMilli(since)); err != nil {
			return err
		}
	}
	if n := r.GetDropped(); n > 0 {
		if _, err := terminal.Fprintf(w, "Only the newest conflicts are shown: the node has forgotten %s.\n", binding.FormatCount(n, "older one", "older ones")); err != nil {
			return err
		}
	}
	return nil
}

// matchesConflict reports whether a conflict between sources passes the filters of `leasehold bindings --conflicts`.
func (f *bindingFilter) matchesConflict(c *adminv1.Conflict) (bool, error) {
	if f.source != "" && c.GetLost().GetSource() != f.source && c.GetWon().GetSource() != f.source {
		return false, nil
	}
	if f.clientID != "" {
		duid, err := typed.ID(f.clientID)
		if err != nil || !bytes.Equal(duid, c.GetLost().GetDuid()) && !bytes.Equal(duid, c.GetWon().GetDuid()) {
			return false, err
		}
	}
	if f.address == "" {
		return true, nil
	}
	a, err := parseAddressOrPrefix(f.address)
	if err != nil {
		return false, err
	}
	if c.GetAddress() != "" {
		return c.GetAddress() == a.String(), nil
	}
	p, err := netip.ParsePrefix(c.GetPrefix())
	return err == nil && p.Contains(a), err
}

func conflictJSON(c *adminv1.Conflict) conflictObject {
	claim := func(c *adminv1.Claim) claimObject {
		return claimObject{Source: c.GetSource(), DUID: binding.FormatDUID(c.GetDuid()), MAC: binding.FormatDUID(c.GetHardwareAddress()), IAID: c.GetIaid(), Valid: c.GetValid(),
			LastTransaction: binding.Time(c.GetLastTransactionMs()).Seconds(), State: c.GetState()}
	}
	return conflictObject{Address: c.GetAddress(), Prefix: c.GetPrefix(), Kind: c.GetKind(), Why: c.GetWhy(), Lost: claim(c.GetLost()), Won: claim(c.GetWon()),
		First: binding.Time(c.GetFirstMs()).Seconds(), Last: binding.Time(c.GetLastMs()).Seconds()}
}

func formatUnixMilli(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// printConflict prints a conflict as three lines of text.
func printConflict(w io.Writer, c *adminv1.Conflict) error {
	why := "its transaction is older"
	switch {
	case c.GetWhy() == "tie" && c.GetKind() == binding.EndedKind.String():
		why = "both have the same time, and the end of a lease wins"
	case c.GetWhy() == "tie":
		why = "both have the same time, and the higher source name wins"
	case c.GetLost().GetLastTransactionMs() > c.GetWon().GetLastTransactionMs():
		why = "its transaction looks newer, but the other was reported after it"
	}
	what := c.GetAddress()
	if what == "" {
		what = c.GetPrefix()
	}
	if _, err := terminal.Fprintf(w, "%s  %s\n", what, map[string]string{"client": "two clients", "lifetime": "two lifetimes", "ended": "in force and ended"}[c.GetKind()]); err != nil {
		return err
	}
	for _, side := range []struct {
		word  string
		claim *adminv1.Claim
		more  string
	}{{"lost", c.GetLost(), fmt.Sprintf("seen from %s to %s: %s", formatUnixMilli(c.GetFirstMs()), formatUnixMilli(c.GetLastMs()), why)}, {"won ", c.GetWon(), ""}} {
		x := side.claim
		if _, err := terminal.Fprintf(w, "  %s  %s  client %s  iaid %d  valid %s since %s  %s  %s\n", side.word, x.GetSource(), clientinfo.ClaimantOf(x),
			x.GetIaid(), terminal.Seconds(x.GetValid()), formatUnixMilli(x.GetLastTransactionMs()), x.GetState(), side.more); err != nil {
			return err
		}
	}
	return nil
}
