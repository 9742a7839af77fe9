package status

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// errNoRelayByName means that the node is too old to select leases by a relay's name; it can select them only by relay-id. The code Unavailable makes the
// command ask the next node.
var errNoRelayByName = status.Error(codes.Unavailable, "its version cannot tell all leases of a relay: upgrade it")

// awaitRelayByName receives the first message of a list. In that message the node must confirm that it has selected the leases by the relay's name.
// Otherwise awaitRelayByName returns errNoRelayByName.
func awaitRelayByName(receive func() (*adminv1.ListBindingsResponse, error)) error {
	r, err := receive()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if !r.GetRelayByName() {
		return errNoRelayByName
	}
	return nil
}

// relayIDIsName reports whether the value of --relay-id may be the name of a relay, because it does not have the syntax of an id.
func (f *bindingFilter) relayIDIsName() bool {
	_, notAnID := typed.ID(f.relayID)
	return notAnID != nil && !strings.HasPrefix(f.relayID, typed.TextMark)
}

// runForRelayName lists the leases of the relay whose name is the value of --relay-id. If all nodes are too old to select leases by a relay's name, it
// looks up the relay's relay-id in the policy, and lists the leases with that id.
func (f *bindingFilter) runForRelayName(cmd *cobra.Command, call *cli.AdminCall, p *bindingPrinter) error {
	named := *f
	named.relay, named.relayID = f.relayID, ""
	err := named.run(cmd, call, p)
	mayBeText := f.ipv4 && status.Code(err) == codes.NotFound
	if !mayBeText && !errors.Is(err, errNoRelayByName) {
		return err
	}
	if err := f.resolveRelayName(cmd.Context(), call); err != nil {
		return err
	}
	if !mayBeText {
		terminal.Fprintf(cmd.ErrOrStderr(), "leasehold: the nodes run an older version, so leases of %s that lack its relay-id are missing\n", named.relay)
	}
	return f.run(cmd, call, p)
}

// resolveRelayName replaces the name of a relay in --relay-id by its relay-id from the policy. A value that is an id stays as it is. With -4 any
// text is an id, so there a value that is no name stays too.
func (f *bindingFilter) resolveRelayName(ctx context.Context, call *cli.AdminCall) error {
	if !f.relayIDIsName() {
		return nil
	}
	_, notAnID := typed.ID(f.relayID)
	policy, unread := askForPolicy(ctx, call)
	i := slices.IndexFunc(policy.Relays, func(r config.Relay) bool { return r.Name == f.relayID })
	switch {
	case i >= 0 && policy.Relays[i].RelayID != "":
		f.relayID = hex.EncodeToString(policy.Relays[i].RelayIDBytes())
		return nil
	case f.ipv4:
		return nil
	case i >= 0:
		return fmt.Errorf("--relay-id: the policy has no relay-id for this relay; this may show it: leasehold relays %s", shell.Word(f.relayID))
	case unread != nil:
		return fmt.Errorf("--relay-id: %w. If it is the name of a relay, the policy must be read: %w", notAnID, unread)
	}
	return fmt.Errorf("--relay-id: no relay of the policy has this name, and it is no id: %w", notAnID)
}

// tellPartOfGroup prints a note if --relay is one address of a policy entry that covers a group of relays. The note is needed because the list shows the
// name of that entry, but has only the leases of the one address.
func (f *bindingFilter) tellPartOfGroup(cmd *cobra.Command, call *cli.AdminCall) {
	a, err := typed.Address(f.relay)
	if err != nil {
		return
	}
	policy, _ := askForPolicy(cmd.Context(), call) // the error is ignored: without the policy, the list shows no names of entries, so no note is needed
	name := clientinfo.NewRelayNames(policy).At(a)
	if slices.ContainsFunc(policy.Relays, func(r config.Relay) bool { return r.Name == name && r.IsGroup() }) {
		terminal.Fprintf(cmd.ErrOrStderr(), "leasehold: these are only the leases of %s, one address of %s. For all: leasehold bindings --relay %s\n", a, name, shell.Word(name))
	}
}

func askForPolicy(ctx context.Context, call *cli.AdminCall) (policy config.Policy, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*policyTimeout) // the longer timeout leaves time to connect to a node
	defer cancel()
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		policy, err = getPolicy(ctx, conn)
		return err
	})
	return policy, err
}

// getPolicy returns the cluster's policy, which may be empty. That needs a leader, and the role of an operator.
func getPolicy(ctx context.Context, conn grpc.ClientConnInterface) (policy config.Policy, err error) {
	r, err := adminv1.NewPolicyClient(conn).Get(ctx, &adminv1.GetPolicyRequest{})
	if err == nil && len(r.GetPolicy()) > 0 {
		err = json.Unmarshal(r.GetPolicy(), &policy)
	}
	return policy, err
}
