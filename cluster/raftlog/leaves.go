package raftlog

import (
	"encoding/binary"
	"fmt"
)

// leaves is what the leaves of the log hold, in order.
type leaves struct {
	spans spans
	end   *page // the last leaf
}

// add takes the next leaf of the Raft log's entries. Its keys are read, its entries are not: they are verified by
// GetLog.
func (r *leaves) add(p *page) error {
	r.end = p
	for i := range p.count {
		if flags := binary.NativeEndian.Uint32(p.elements[i*elementSize:]); flags != 0 {
			return fmt.Errorf("page %d: element %d has flags %#x", p.id, i, flags)
		}
		index, err := p.index(i)
		if err != nil {
			return err
		}
		switch _, last := r.spans.ends(); {
		case index <= last:
			return fmt.Errorf("page %d: entry %d follows entry %d", p.id, index, last)
		case index == last+1 && last > 0:
			r.spans[len(r.spans)-1].last = index
		default:
			r.spans = append(r.spans, span{index, index})
		}
	}
	return nil
}

// lastTrailer returns the trailer of the last entry, if this version has stored it. foreign says that it has neither a trailer nor a seal:
// another program wrote it.
func (r *leaves) lastTrailer() (t trailer, foreign bool, err error) {
	_, last := r.spans.ends()
	if last == 0 {
		return t, false, nil
	}
	value, err := r.end.entry(last)
	if err != nil {
		return t, false, err
	}
	entry, sealed, err := decodeStored(last, value)
	if err != nil || sealed { // a trailer in it is another node's: an earlier release passes them on
		return t, false, err
	}
	t, found, err := cutTrailer(&entry)
	return t, !found, err
}

// entry returns the octets that a leaf has for an index; nil if it has none.
func (p *page) entry(index uint64) ([]byte, error) {
	for i := range p.count {
		if at, err := p.index(i); err != nil {
			return nil, err
		} else if at == index {
			start, keyLen, valueLen := p.place(i)
			return p.read(start+keyLen, valueLen)
		}
	}
	return nil, nil
}

// index is the index of the Raft log that key i is.
func (p *page) index(i int) (uint64, error) {
	key, err := p.key(i)
	if err != nil {
		return 0, err
	}
	if len(key) != 8 {
		return 0, fmt.Errorf("page %d: key of %d octets, want 8", p.id, len(key))
	}
	return binary.BigEndian.Uint64(key), nil
}
