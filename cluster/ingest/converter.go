package ingest

import (
	"bytes"
	"fmt"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// fieldChanges is the protobuf field number of Changes.changes.
const fieldChanges = 1

// join returns the encoded message Changes of a feeder's batch. Protobuf allows it to come in several pieces.
func join(pieces [][]byte) ([]byte, error) {
	if len(pieces) == 1 {
		return pieces[0], nil
	}
	all := new(ingestv1.Changes)
	for _, piece := range pieces {
		if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(piece, all); err != nil {
			return nil, fmt.Errorf("%w: changes in pieces: %w", binding.ErrInvalid, err)
		}
	}
	return proto.Marshal(all)
}

// converter makes log entries from changes as feeders send them. It reuses its memory for each batch.
type converter struct {
	leases  ingestv1.LeaseReader
	changes []fsm.Change
	levels  []binding.Level
	octets  []byte // the chains and link names of a batch
	scratch []byte // the entry while it is written
	packed  []byte // the same, packed
	packer  *fsm.Packer

	now   binding.Time // the cluster time, which boundAge uses; 0 until the feeder's newest resync has ended
	level fsm.Switches

	refused    uint64      // bindings of a virtual network in the batch, which may not be stored
	refusedKey binding.Key // the last of them
	chainless  uint64      // bindings of the batch whose relay chain is too long, stored without it
}

// entry makes the log entry of a feeder's batch. in is an encoded message Changes, and held is the milliseconds to add to the ages in it. The
// error wraps binding.ErrInvalid; if a single change is wrong, it is a *changeError.
func (c *converter) entry(s fsm.Session, in []byte, held int64) ([]byte, error) {
	c.changes, c.octets, c.refused, c.chainless = c.changes[:0], c.octets[:0], 0, 0
	for len(in) > 0 {
		number, kind, tag := protowire.ConsumeTag(in)
		n := protowire.ConsumeFieldValue(number, kind, in[max(tag, 0):])
		if tag < 0 || n < 0 {
			return nil, fmt.Errorf("%w: not an encoded list of changes", binding.ErrInvalid)
		}
		field := in[tag : tag+n]
		in = in[tag+n:]
		if number != fieldChanges || kind != protowire.BytesType {
			continue // an unknown field from a newer version
		}
		if len(c.changes) == fsm.MaxChanges {
			return nil, fmt.Errorf("%w: more than %d changes", binding.ErrInvalid, fsm.MaxChanges)
		}
		encoded, _ := protowire.ConsumeBytes(field)
		change, bad := c.decode(encoded, held)
		if bad != nil {
			bad.change = len(c.changes)
			return nil, bad
		}
		c.boundAge(&change, held)
		switch {
		case change.Event != binding.End:
		case c.level.Facts:
			change.Delay = uint16(min(max(held/1000, 0), math.MaxUint16))
		default:
			change.Binding.Stamp = 0
		}
		c.changes = append(c.changes, change)
	}
	if len(c.changes) == 0 {
		return nil, fmt.Errorf("%w: 0 changes, want 1 to %d", binding.ErrInvalid, fsm.MaxChanges)
	}
	var err error
	c.scratch, err = fsm.AppendChanges(c.scratch[:0], s, c.changes)
	if err != nil {
		return nil, c.findInvalidChange(err)
	}
	c.packed = c.packer.Append(c.packed[:0], c.scratch, c.level)
	return bytes.Clone(c.packed), nil
}

// boundAge makes a lease at least as old as the time for which it was held. A clock that was set back gives a negative age. The lease would
// then count as new, and displace a client who came while it waited. The store has its own rules for listed leases, and for future stamps.
func (c *converter) boundAge(change *fsm.Change, held int64) {
	isPast := c.now != 0 && int32(change.Binding.Stamp-uint32(c.now/1000)) <= 0
	if held >= 1000 && change.Event == binding.Upsert && isPast { // ages have whole seconds
		change.AgeMS = max(change.AgeMS, held)
	}
}

// findInvalidChange finds the feeder's change for which an entry could not be made.
func (c *converter) findInvalidChange(err error) error {
	for i := range c.changes {
		if invalid := c.changes[i].Validate(); invalid != nil {
			return &changeError{change: i, field: invalidField(&c.changes[i].Change), err: invalid}
		}
	}
	return err
}

// decode reads one encoded change of a feeder. The result uses the batch's octets.
func (c *converter) decode(encoded []byte, held int64) (fsm.Change, *changeError) {
	if l := c.leases.Read(encoded); l != nil {
		return c.upsert(l, held)
	}
	if l := c.leases.Read4(encoded); l != nil {
		return c.upsert4(l, held)
	}
	x := new(ingestv1.Change)
	if err := proto.Unmarshal(encoded, x); err != nil {
		return fsm.Change{}, newChangeError("change", "%w", err)
	}
	return c.change(x, held)
}

func (c *converter) change(x *ingestv1.Change, held int64) (fsm.Change, *changeError) {
	switch x := x.GetChange().(type) {
	case *ingestv1.Change_Upsert:
		return c.upsert(x.Upsert, held)
	case *ingestv1.Change_End:
		return end(x.End, held)
	case *ingestv1.Change_Upsert4:
		return c.upsert4(x.Upsert4, held)
	case *ingestv1.Change_End4:
		return c.end4(x.End4, held)
	case *ingestv1.Change_DefineLink:
		l, bad := defineLink(x.DefineLink)
		return fsm.Change{Event: binding.DefineLink, Link: l}, bad
	case *ingestv1.Change_RemoveLink:
		return fsm.Change{Event: binding.RemoveLink, Link: &binding.Link{Label: x.RemoveLink}}, nil
	}
	return fsm.Change{}, newChangeError("change", "want one of upsert, end, upsert4, end4, define_link and remove_link")
}
