package revoke

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/revocation"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func revokedCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "revoked",
		Short: "List the revoked certificates",
		Long: "List what `leasehold tls revoke` has revoked. If no node is ready, the command prints the newest list that a node has, and\n" +
			"says so. Certificates in CRL files are not listed. --json prints one object a line.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := fetchNewestList(cmd.Context(), &call)
			if err != nil {
				return err
			}
			if r.GetBehind() {
				age := "has not been up to date since it started"
				if r.AgeMs != nil {
					age = fmt.Sprintf("was last up to date %v ago", time.Duration(r.GetAgeMs()/1000)*time.Second)
				}
				terminal.Fprintf(cmd.ErrOrStderr(), "leasehold: no ready node answers. This is the list of %s, which %s\n", r.GetNode(), age)
			}
			return printList(cmd, revocation.FromWire(r.GetRevocations()...), call.JSON)
		},
	}
	call.Flags(c)
	return c
}

// fetchNewestList returns the revocation list of the first ready node. If no node is ready, it returns the newest list that any node has.
func fetchNewestList(ctx context.Context, call *cli.AdminCall) (best *adminv1.ListRevocationsResponse, err error) {
	err = callRevocations(ctx, call, func(ctx context.Context, c adminv1.RevocationsClient) error {
		r, err := c.ListRevocations(ctx, &adminv1.ListRevocationsRequest{})
		if err != nil {
			return err
		}
		ready := !r.GetBehind()
		if best == nil || ready || r.GetChangedMs() > best.GetChangedMs() {
			best = r
		}
		if !ready {
			return cli.ErrAskBetter
		}
		return nil
	})
	if best != nil {
		return best, nil
	}
	return nil, err
}

func printList(cmd *cobra.Command, list revocation.List, asJSON bool) error {
	if asJSON {
		for _, e := range list {
			if err := cli.PrintJSON(cmd.OutOrStdout(), e); err != nil {
				return err
			}
		}
		return nil
	}
	if len(list) == 0 {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "no certificate is revoked")
		return err
	}
	var rows [][]string
	for _, e := range list {
		which, ends := "all issued before "+e.Before.Format(time.RFC3339), "-"
		if e.Digest != "" {
			which, ends = e.Serial, e.NotAfter.Format(time.DateOnly)
		}
		rows = append(rows, []string{e.Name, cmp.Or(e.Role, "-"), which, ends, e.Time.Format(time.RFC3339), e.Author})
	}
	return cli.PrintTable(cmd.OutOrStdout(), []string{"NAME", "ROLE", "CERTIFICATE", "ENDS", "REVOKED", "BY"}, rows)
}

// Unrevoked is what `tls unrevoke --json` prints.
type Unrevoked struct {
	Removed   revocation.Entry `json:"removed"`
	Remaining revocation.List  `json:"remaining"`
}

func unrevokeCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "unrevoke CERTIFICATE-FILE|NAME|SERIAL",
		Short: "Take back a revocation",
		Long: "Take back a revocation that was a mistake. Name it as you did for revoke. For one certificate, its serial number from\n" +
			"`leasehold tls revoked` works, too.\n\n" +
			"NAME takes back only the newest revocation by that name. The command says which others still count for the holder.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := parseTarget(args[0], time.UnixMicro(0))
			if err != nil {
				return err
			}
			var done Unrevoked
			if err := callRevocations(cmd.Context(), &call, func(ctx context.Context, c adminv1.RevocationsClient) error {
				r, err := c.Unrevoke(ctx, &adminv1.UnrevokeRequest{Target: t})
				if cli.MayHaveRun(err) { // a second attempt would take back an earlier revocation too
					return fmt.Errorf("%w: see in `leasehold tls revoked` whether it was taken back: %w", cli.ErrInterrupted, cli.CallError{Err: err})
				}
				done = Unrevoked{revocation.FromWire(r.GetRemoved())[0], revocation.FromWire(r.GetRemaining()...)}
				return err
			}); err != nil {
				return err
			}
			if call.JSON {
				return cli.PrintJSON(cmd.OutOrStdout(), done)
			}
			terminal.Fprintf(cmd.OutOrStdout(), "took back the revocation of %s\n", done.Removed.String())
			for _, e := range done.Remaining {
				terminal.Fprintf(cmd.OutOrStdout(), "still revoked: %s\n", e.String())
			}
			return nil
		},
	}
	call.ChangeFlags(c)
	return c
}
