package leasequery4

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// The engine finds these methods by type assertion. They are checked in a test, so that the engine does not depend on the store.
var (
	_ binding.History = (*store.View)(nil)
	_ binding.View4   = (*store.View)(nil)
)
