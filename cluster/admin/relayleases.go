package admin

import (
	"context"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// RelayLeases describes the leases that belong to one relay, in one view of the store.
type RelayLeases struct {
	Count uint64
	Links []binding.LinkID // the links that have at least one of these leases, sorted
	// Has reports whether a lease on the given link belongs to the relay. Only one goroutine at a time may call Has.
	Has func(binding.LinkID, *binding.Entry) bool
}

// FindRelayLeases finds the leases that belong to the relay with the given name. It reads all leases of the view.
type FindRelayLeases func(ctx context.Context, view *store.View, name string) (*RelayLeases, error)

// UseRelays lets ListBindings select a relay by its name. It must be called before the first gRPC call.
func (s *Service) UseRelays(find FindRelayLeases) { s.findRelay = find }
