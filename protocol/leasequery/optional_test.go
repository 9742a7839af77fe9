package leasequery

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// The engine finds these methods by type assertion. They are checked in a test, so that the engine does not depend on the store.
var (
	_ binding.Tracker  = (*store.View)(nil)
	_ leaseview.View   = (*store.View)(nil)
	_ reselectionDater = (*store.View)(nil)
	_ linkFinder       = (*store.View)(nil)
	_ plainCursor      = (*store.Cursor)(nil)
)
