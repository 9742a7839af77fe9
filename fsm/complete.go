package fsm

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
)

// The payload of a TypeComplete entry begins with the work limit of the entry's tick, as a varint. The rest of the payload is a sequence of proof.Record
// values, each encoded as follows:
//
//	source    varint
//	agent     its length as a varint, then the name
//	complete  varint: cluster time
//	flags     1 octet: the lowest two bits are Partner; 4 is Polls, 8 is Sole, 16 is Runs; 32 adds 4 to Partner;
//	          64 means that the field "more" is present; 128 means that the field "state" is present (from level 15 on)
//	left out  the number of prefixes as a varint, then the prefixes
//	more      only with flag 64: Database and Contact in 8 octets each, then Replaces, encoded like the agent
//	state     only with flag 128: Watch in 1 octet, plus 128 for InContact; then Unwritten as a varint
const (
	recordPartner  = 3
	recordPolls    = 4
	recordSole     = 8
	recordRuns     = 16
	recordPartner4 = 32
	recordMore     = 64
	recordState    = 128

	stateInContact = 128
)

// AppendComplete appends a log entry with the newest looks of agents (a look is an agent's check of its DHCP server): see store.Store.Complete. The entry
// then does the work of a tick with the given limit, so that leases end as soon as their source is complete past their expiry. AppendComplete returns the
// records for which the entry had no room.
func AppendComplete(dst []byte, limit uint32, records []proof.Record) (entry []byte, rest []proof.Record) {
	from := len(dst)
	dst = binary.AppendUvarint(appendEntryHeader(dst, TypeComplete), uint64(min(limit, maxTick)))
	for ; len(records) > 0 && len(dst)-from < MaxEntry/2; records = records[1:] {
		r := &records[0]
		flags := byte(r.Partner) & recordPartner
		if r.Partner > recordPartner {
			flags |= recordPartner4
		}
		if r.Database != 0 || r.Contact != 0 || r.Replaces != "" {
			flags |= recordMore
		}
		if r.Watch != proof.NoWatch || r.Unwritten != 0 || r.InContact {
			flags |= recordState
		}
		if r.Polls {
			flags |= recordPolls
		}
		if r.Sole {
			flags |= recordSole
		}
		if r.Runs {
			flags |= recordRuns
		}
		dst = appendText(binary.AppendUvarint(dst, uint64(r.Source)), r.Agent)
		dst = binary.AppendUvarint(append(binary.AppendUvarint(dst, uint64(max(r.Complete, 0))), flags), uint64(len(r.LeftOut)))
		for _, p := range r.LeftOut {
			dst = appendPrefix(dst, p)
		}
		if flags&recordMore != 0 {
			dst = appendText(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, r.Database), uint64(r.Contact)), r.Replaces)
		}
		if flags&recordState != 0 {
			state := byte(r.Watch)
			if r.InContact {
				state |= stateInContact
			}
			dst = binary.AppendUvarint(append(dst, state), r.Unwritten)
		}
	}
	return dst, records
}

func (f *FSM) applyComplete(e opened, r *Result) error {
	c := newCursor(e.payload)
	limit := c.uvarint("limit")
	if limit > maxTick {
		c.fail("limit")
	}
	var records []proof.Record
	for len(c.rest) > 0 {
		records = append(records, c.record(f.switches()))
	}
	if err := c.err(); err != nil {
		return err
	}
	f.store.Load().Complete(r.Index, r.Clock, records)
	f.tick(int(limit), r)
	return nil
}

func (c *cursor) record(on level.Switches) proof.Record {
	source, agent, complete, flags := c.uvarint("source"), c.octets(MaxSource, "agent"), c.uvarint("time"), c.octet("flags")
	isTooNew := flags >= recordState && !on.Watches
	if source > math.MaxUint16 || complete > uint64(maxClock) || isTooNew {
		c.fail("record")
	}
	r := proof.Record{Source: uint16(source), Agent: string(agent), Complete: binding.Time(complete), Partner: proof.Partner(flags & recordPartner),
		Polls: flags&recordPolls != 0, Sole: flags&recordSole != 0, Runs: flags&recordRuns != 0}
	for range c.count(proof.MaxLeftOut, "prefixes") {
		r.LeftOut = append(r.LeftOut, c.prefix("prefix"))
	}
	if flags&recordPartner4 != 0 {
		r.Partner += recordPartner + 1
	}
	if r.Partner > proof.Down {
		c.fail("partner")
	}
	if flags&recordMore != 0 {
		r.Database, r.Contact, r.Replaces = c.uint64("database"), binding.Time(c.uint64("contact")), string(c.octets(MaxSource, "replaced agent"))
	}
	if flags&recordState != 0 {
		state := c.octet("watch")
		r.Watch, r.InContact, r.Unwritten = proof.Watch(state&^stateInContact), state&stateInContact != 0, c.uvarint("unwritten file")
	}
	if r.Watch > proof.Watching {
		c.fail("watch")
	}
	return r
}

// AppendGrace appends a log entry that sets the cluster's grace time. The grace time limits how long the cluster keeps an expired lease while an agent may
// still report a renewal of that lease. With a grace time of 0, leases end when they expire. The value store.EndlessGrace is allowed only if
// Switches.EndlessGrace is on. The error wraps binding.ErrInvalid.
func AppendGrace(dst []byte, grace time.Duration) ([]byte, error) {
	if grace != store.EndlessGrace && (grace < 0 || grace > store.MaxGrace) {
		return dst, fmt.Errorf("%w: grace time of %v, want 0 to %v", binding.ErrInvalid, grace, store.MaxGrace)
	}
	return binary.AppendUvarint(appendEntryHeader(dst, TypeGrace), uint64(grace.Milliseconds())), nil
}

func (f *FSM) applyGrace(e opened, r *Result) error {
	c := newCursor(e.payload)
	ms := c.uvarint("grace time")
	isEndless := f.switches().EndlessGrace && ms == uint64(store.EndlessGrace.Milliseconds())
	if ms > uint64(store.MaxGrace.Milliseconds()) && !isEndless {
		c.fail("grace time")
	}
	if err := c.err(); err != nil {
		return err
	}
	f.store.Load().SetGrace(r.Index, r.Clock, time.Duration(ms)*time.Millisecond)
	f.maintained.Store(0)
	return nil
}
