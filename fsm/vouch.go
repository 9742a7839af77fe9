package fsm

import (
	"math"

	"github.com/leasehold/leasehold/fsm/binding"
)

// applyVouch applies a list of the IPv4 sources whose agents were up to date: see store.Store.Vouch. The payload is their sorted numbers, each as a
// varint. Only leaders of format level 9 have proposed such entries. But in the log, one may follow the entry that raised the level.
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
