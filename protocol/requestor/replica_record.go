package requestor

import (
	"encoding/binary"
	"hash/maphash"
	"iter"
	"net/netip"
)

// records returns what c, from a server's message, says about each of its bindings, at base.
func (c *Client) records(base uint32) iter.Seq2[place, record] {
	return func(yield func(place, record) bool) {
		for _, a := range c.Addresses {
			if !yield(c.record(base, netip.PrefixFrom(a.Address, 128), false, a.Preferred, a.Valid)) {
				return
			}
		}
		for _, p := range c.Prefixes {
			if !yield(c.record(base, p.Prefix, true, p.Preferred, p.Valid)) {
				return
			}
		}
	}
}

// record returns what c, from a server's message, says about one binding, at base. A binding with a valid lifetime of 0 has
// ended.
func (c *Client) record(base uint32, p netip.Prefix, delegated bool, preferred, valid uint32) (place, record) {
	return placeOf(p, delegated), record{
		duid: string(c.DUID), valid: until(base, valid), preferred: untilPreferred(base, preferred),
		last: int64(base) - int64(c.LastTransaction), base: base, ended: valid == 0,
	}
}

// until returns when a lifetime in a server's answer that counts from base ends.
func until(base, lifetime uint32) int64 {
	if lifetime == infinite {
		return Forever
	}
	return int64(base) + int64(lifetime)
}

// untilPreferred is until for a preferred lifetime; it returns 0 when the lifetime has ended, because servers then keep sending 0.
func untilPreferred(base, lifetime uint32) int64 {
	if lifetime == 0 {
		return 0
	}
	return until(base, lifetime)
}

// detailsHash returns a hash of the options and the relay chain of a client in a server's answer: of everything except its
// bindings and times.
func (c *Client) detailsHash(seed maphash.Seed) uint64 {
	if len(c.Options) == 0 && !c.HasRelay {
		return 0
	}
	var h maphash.Hash
	h.SetSeed(seed)
	// A maphash takes everything; it has errors only to be an io.Writer.
	add := func(o Option) {
		var head [6]byte
		binary.BigEndian.PutUint16(head[:], uint16(o.Code))
		binary.BigEndian.PutUint32(head[2:], uint32(len(o.Data)))
		_, _ = h.Write(head[:])
		_, _ = h.Write(o.Data)
	}
	for _, o := range c.Options {
		add(o)
	}
	addAddress := func(a netip.Addr) {
		b := a.As16()
		_, _ = h.Write(b[:])
	}
	if c.HasRelay {
		addAddress(c.Relay.Peer)
	}
	for _, l := range c.Relay.Levels {
		_ = h.WriteByte(l.HopCount)
		addAddress(l.Link)
		addAddress(l.Peer)
		for _, o := range l.Options {
			add(o)
		}
	}
	return h.Sum64()
}
