package fsm

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
)

// IPv4Level is the lowest format level at which IPv4 leases, IPv4 links and the entries of AppendVouch may be proposed.
const IPv4Level = level.IPv4

// AppendVouch appends a log entry that lists all IPv4 sources whose agents are up to date: see store.Store.Vouch. The entry's payload is
// the sorted source numbers, each as a varint. The start of a new Raft term has the same effect as an entry with an empty list.
func AppendVouch(dst []byte, sources []uint16) []byte {
	dst = appendEntryHeader(dst, TypeVouch)
	for _, number := range slices.Sorted(slices.Values(sources)) {
		dst = binary.AppendUvarint(dst, uint64(number))
	}
	return dst
}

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
