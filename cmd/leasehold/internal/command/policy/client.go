package policy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/shell"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func fetchPolicy(ctx context.Context, call *cli.AdminCall, request *adminv1.GetPolicyRequest) (p config.Policy, r *adminv1.GetPolicyResponse, err error) {
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		if r, err = adminv1.NewPolicyClient(conn).Get(ctx, request); err == nil {
			p, err = policydoc.FromJSON(r.GetPolicy())
		}
		return err
	})
	return p, r, err
}

// sendPolicy sends a new policy to the cluster. If dryRun is set, the cluster only returns a preview of the change.
func sendPolicy(ctx context.Context, call *cli.AdminCall, p config.Policy, r *adminv1.ChangePolicyRequest, dryRun bool) (out *adminv1.ChangePolicyResponse, err error) {
	if r.Policy, err = json.Marshal(p); err != nil {
		return nil, fmt.Errorf("encode the policy: %w", err)
	}
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		if client := adminv1.NewPolicyClient(conn); dryRun {
			out, err = client.Preview(ctx, r)
		} else {
			out, err = client.Change(ctx, r)
		}
		return err
	})
	return out, err
}

// replacePolicy sends a whole policy, prints the outcome, and returns the version that the cluster now has. A dry run fails if the real
// change would fail.
func replacePolicy(cmd *cobra.Command, call *cli.AdminCall, p config.Policy, request *adminv1.ChangePolicyRequest, dryRun bool) (uint64, error) {
	r, err := sendPolicy(cmd.Context(), call, p, request, dryRun)
	if err != nil {
		return 0, err
	}
	if err := printChange(cmd, call, r, dryRun); err != nil {
		return 0, err
	}
	if why := policydoc.ExplainRefusal(r); dryRun && !request.GetForce() && why != "" {
		return 0, errors.New(why)
	}
	if !dryRun && !call.JSON && !request.GetRollback() && len(r.GetChanges()) > 0 {
		if _, _, err := fetchPolicy(cmd.Context(), call, &adminv1.GetPolicyRequest{Version: new(r.GetVersion() - 1)}); err != nil {
			terminal.Fprintf(cmd.OutOrStdout(), "note: a rollback may not be possible: %v\n", err)
			return r.GetVersion(), nil
		}
		terminal.Fprintf(cmd.OutOrStdout(), "to take this back: %s\n", shell.Command("leasehold policy rollback %s", fmt.Sprint(r.GetVersion()-1)))
	}
	return r.GetVersion(), nil
}

// Edit applies edit to the cluster's policy, and stores the result. If somebody else changes the policy meanwhile, Edit starts again. The
// retries need no limit, because each one means that another change has succeeded.
func Edit(ctx context.Context, call *cli.AdminCall, dryRun bool, edit func(*config.Policy) error) (*adminv1.ChangePolicyResponse, error) {
	for {
		p, _, err := fetchPolicy(ctx, call, &adminv1.GetPolicyRequest{})
		if err != nil {
			return nil, err
		}
		if err := edit(&p); err != nil {
			return nil, err
		}
		out, err := sendPolicy(ctx, call, p, &adminv1.ChangePolicyRequest{Force: true}, dryRun)
		if status.Code(err) != codes.Aborted {
			return out, err
		}
	}
}

// ChangeObject is what the commands that change the policy print with --json.
type ChangeObject struct {
	Version uint64   `json:"version"`
	DryRun  bool     `json:"dry_run"`
	Changes []string `json:"changes"`
	ShutOut []string `json:"shut_out,omitempty"`
	Losing  []string `json:"losing,omitempty"`
	Notes   []string `json:"notes,omitempty"`
}

// printChange prints the outcome of a change.
func printChange(cmd *cobra.Command, call *cli.AdminCall, r *adminv1.ChangePolicyResponse, dryRun bool) error {
	w := cmd.OutOrStdout()
	if call.JSON {
		return cli.PrintJSON(w, ChangeObject{r.GetVersion(), dryRun, append([]string{}, r.GetChanges()...), r.GetShutOut(), r.GetLosing(), r.GetNotes()})
	}
	for _, line := range r.GetChanges() {
		terminal.Fprintf(w, "%s\n", line)
	}
	for _, who := range r.GetShutOut() {
		terminal.Fprintf(w, "shuts out %s\n", who)
	}
	for _, line := range r.GetLosing() {
		terminal.Fprintf(w, "%s\n", line)
	}
	for _, note := range r.GetNotes() {
		terminal.Fprintf(w, "note: %s\n", note)
	}
	outcome := "the policy has version %d now; every ready node obeys it\n"
	if len(r.GetChanges()) == 0 {
		outcome = "nothing to change: the policy has version %d\n"
	} else if dryRun {
		outcome = "nothing was changed: the policy has version %d\n"
	}
	_, err := fmt.Fprintf(w, outcome, r.GetVersion())
	return err
}

// AskFiles asks a node what the files of all members add to the policy.
func AskFiles(ctx context.Context, call *cli.AdminCall) (files []*adminv1.PolicyFile, err error) {
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		r, err := adminv1.NewPolicyClient(conn).Files(ctx, &adminv1.PolicyFilesRequest{})
		if files = r.GetFiles(); err == nil && len(files) == 0 {
			return cli.ErrAskNext
		}
		return err
	})
	return files, err
}
