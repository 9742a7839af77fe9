package fsm

import (
	"math"

	"github.com/leasehold/leasehold/fsm/binding"
)

// applyVouch applies a log entry that lists the IPv4 sources whose agents were up to date (see store.Store.Vouch). The payload is the sorted numbers of
// these sources, each as a varint. Only leaders at format level 9 proposed such entries. Higher levels must still apply them, because such an entry may
// come after the entry that raised the level.
func (f *FSM) applyVouch(e opened, r *Result) error {
	c := newCursor(e.payload)
	var sources []uint16
	for len(c.rest) > 0 {
		number := c.uvarint("source")
		if number > math.MaxUint16 || len(sources) > 0 && uint16(number) < sources[len(sources)-1] {
			c.fail("source")
		}
		sources = append(sources, uint16(number))
	}
	if err := c.err(); err != nil {
		return err
	}
	f.store.Load().Vouch(r.Index, r.Clock, sources)
	return nil
}

// Family returns the family of a source's bindings and links; binding.AnyFamily if it has none.
func (f *FSM) Family(source string) binding.Family { return f.store.Load().Family(source) }
