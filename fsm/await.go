package fsm

import (
	"encoding/binary"

	"github.com/leasehold/leasehold/fsm/binding"
)

// AppendAwait appends a log entry that replaces the list of awaited sources. These are the sources that may still have renewals to send after an outage
// (see store.Store.Await). The parameter "since" is the cluster time at which the outage ended. The sources are given by their numbers.
func AppendAwait(dst []byte, since binding.Time, sources []uint16) []byte {
	dst = binary.AppendUvarint(appendEntryHeader(dst, TypeAwait), uint64(since))
	dst = binary.AppendUvarint(dst, uint64(len(sources)))
	for _, number := range sources {
		dst = binary.AppendUvarint(dst, uint64(number))
	}
	return dst
}

func (f *FSM) applyAwait(e opened, r *Result) error {
	c := newCursor(e.payload)
	since, count := c.uvarint("end of the outage"), c.uvarint("number of sources")
	if count > uint64(len(c.rest)) {
		c.fail("number of sources")
		count = 0
	}
	sources := make([]uint16, count)
	for i := range sources {
		sources[i] = uint16(c.uvarint("source"))
	}
	if err := c.err(); err != nil {
		return err
	}
	f.store.Load().Await(r.Index, r.Clock, binding.Time(min(since, uint64(r.Clock))), sources)
	f.maintained.Store(0)
	return nil
}
