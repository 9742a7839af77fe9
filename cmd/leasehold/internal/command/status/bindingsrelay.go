package status

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// resolveRelayName replaces the name of a relay in --relay-id by its relay-id from the policy. A value that is an id stays as it is. With -4 any
// text is an id, so there a value that is no name stays too.
func (f *bindingFilter) resolveRelayName(ctx context.Context, call *cli.AdminCall) error {
	_, notAnID := typed.ID(f.relayID)
	if notAnID == nil || strings.HasPrefix(f.relayID, typed.TextMark) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*policyTimeout) // time to connect, too
	defer cancel()
	var policy config.Policy
	unread := call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		policy, err = getPolicy(ctx, conn)
		return err
	})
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

// getPolicy returns the cluster's policy, which may be empty. That needs a leader, and the role of an operator.
func getPolicy(ctx context.Context, conn grpc.ClientConnInterface) (policy config.Policy, err error) {
	r, err := adminv1.NewPolicyClient(conn).Get(ctx, &adminv1.GetPolicyRequest{})
	if err == nil && len(r.GetPolicy()) > 0 {
		err = json.Unmarshal(r.GetPolicy(), &policy)
	}
	return policy, err
}
