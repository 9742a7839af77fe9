package leasequery

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// The engine finds these methods by type assertion. They are checked in a test, so that the engine does not depend on the store.
var (
	_ binding.History = (*store.View)(nil)
	_ pinCounter      = (*store.View)(nil)
	_ keptCounter     = (*store.View)(nil)
	_ reselecter      = (*store.View)(nil)
	_ addressFetcher  = (*store.View)(nil)
	_ linkFinder      = (*store.View)(nil)
	_ plainCursor     = (*store.Cursor)(nil)
)
