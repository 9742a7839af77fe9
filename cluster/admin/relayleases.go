package admin

import (
	"context"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// RelayLeases are the leases behind a relay, in one view.
type RelayLeases struct {
	Count uint64
	Links []binding.LinkID // the links that have them, sorted
	// Has reports whether an entry on a link is one of these leases. Only one goroutine at a time may call it.
	Has func(binding.LinkID, *binding.Entry) bool
}

// FindRelayLeases finds the leases behind the relay with a name. It reads all leases of the view.
type FindRelayLeases func(ctx context.Context, view *store.View, name string) (*RelayLeases, error)

// UseRelays lets ListBindings select a relay by its name. It must be called before the first gRPC call.
func (s *Service) UseRelays(find FindRelayLeases) { s.findRelay = find }
