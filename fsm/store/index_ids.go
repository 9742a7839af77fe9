package store

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// ids is the octet string of an entry that has its relay-ids and remote-ids: the relay chain or, of an IPv4 lease, the options.
type ids struct {
	octets []byte
	ipv4   bool
}

func (e *entry) ids() ids {
	if e.ipv4() {
		return ids{e.options, true}
	}
	return ids{e.chain, false}
}

// ids is the number of that octet string in the entry's record.
func (p packed) ids() uint8 {
	if p.ipv4() {
		return p[4]
	}
	return p[2]
}

// idHashes is the hashes under which the indexes have an entry's ids. The client-id of an IPv4 lease is among the remotes.
type idHashes struct {
	relays, remotes []uint32
}

const (
	optionRemoteID = 37 // OPTION_REMOTE_ID (RFC 4649)
	optionRelayID  = 53 // OPTION_RELAY_ID (RFC 5460 5.4.1)
)

// of4 is the hash of an id of an IPv4 lease. It differs from that of the same octets in IPv6: a relay has one relay-id for both families, and
// a walk by it is not to visit the clients of the other.
func (h hasher) of4(by binding.By, id []byte) uint32 { return h.of(id) + uint32(by) }

func (d *idHashes) clear() { d.relays, d.remotes = d.relays[:0], d.remotes[:0] }

// gather takes the hashes of all ids of an entry, in one reading.
func (d *idHashes) gather(h hasher, x ids) {
	d.clear()
	if x.ipv4 {
		d.gather4(h, x.octets)
		return
	}
	for l := range binding.Chain(x.octets).Levels {
		for code, id := range binding.Options(l.Options) {
			switch {
			case len(id) == 0:
			case code == optionRelayID:
				d.relays = append(d.relays, h.of(id))
			case code == optionRemoteID:
				d.remotes = append(d.remotes, h.of(id))
			}
		}
	}
}

func (d *idHashes) gather4(h hasher, options []byte) {
	l := lease4(nil, options) // the index of DUIDs finds a client-id that is made of the hardware address
	if id := l.ID(binding.ByRelayID); len(id) > 0 {
		d.relays = append(d.relays, h.of4(binding.ByRelayID, id))
	}
	for _, by := range [...]binding.By{binding.ByRemoteID, binding.ByClientID} {
		if id := l.ID(by); len(id) > 0 {
			d.remotes = append(d.remotes, h.of4(by, id))
		}
	}
}

// strike removes from the gathered hashes those that the client still has: they stay in the indexes.
func (d *idHashes) strike(kept *idHashes) {
	d.relays = slices.DeleteFunc(d.relays, func(h uint32) bool { return slices.Contains(kept.relays, h) })
	d.remotes = slices.DeleteFunc(d.remotes, func(h uint32) bool { return slices.Contains(kept.remotes, h) })
}

// putIDs puts an entry's ids into the indexes.
func (s *Store) putIDs(lh uint64, x ids) {
	s.ids.gather(s.hash, x)
	for _, h := range s.ids.relays {
		s.relays.postpone(pairOf(h, lh))
	}
	for _, h := range s.ids.remotes {
		s.remotes.postpone(pairOf(h, lh))
	}
}

// forgetIDs removes the gathered ids from the indexes, but those that an entry at the place still has.
func (s *Store) forgetIDs(lh uint64) {
	d := &s.ids
	if len(d.relays)+len(d.remotes) == 0 {
		return
	}
	var p path
	if s.clients.seek(&p, &key{place: lh}) {
		for ok := p.settle(); ok && p.place() == lh && len(d.relays)+len(d.remotes) > 0; ok = p.next() {
			var last uint8
			for e := range p.record().all {
				if n := e.ids(); n != last {
					s.keptIDs.gather(s.hash, ids{p.record().text(n), e.ipv4()})
					d.strike(&s.keptIDs)
					last = n
				}
			}
		}
	}
	for _, h := range d.relays {
		s.relays.remove(pairOf(h, lh))
	}
	for _, h := range d.remotes {
		s.remotes.remove(pairOf(h, lh))
	}
}
