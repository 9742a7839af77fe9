package table

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// idHashes holds the hashes of an entry's relay-ids and remote-ids. The client-id of an IPv4 lease counts as a remote-id.
type idHashes struct {
	relays, remotes []uint32
}

const (
	optionRemoteID = 37 // OPTION_REMOTE_ID (RFC 4649)
	optionRelayID  = 53 // OPTION_RELAY_ID (RFC 5460 5.4.1)
)

func (d *idHashes) clear() { d.relays, d.remotes = d.relays[:0], d.remotes[:0] }

// gather sets d to the hashes of all ids in x.
func (d *idHashes) gather(h record.Hasher, x record.IDs) {
	d.clear()
	if x.IPv4 {
		d.gather4(h, x.Octets)
		return
	}
	for l := range binding.Chain(x.Octets).Levels {
		for code, id := range binding.Options(l.Options) {
			switch {
			case len(id) == 0:
			case code == optionRelayID:
				d.relays = append(d.relays, h.Of(id))
			case code == optionRemoteID:
				d.remotes = append(d.remotes, h.Of(id))
			}
		}
	}
}

func (d *idHashes) gather4(h record.Hasher, options []byte) {
	l := record.Lease4(nil, options) // the index of DUIDs finds a client-id that is made of the hardware address
	if id := l.ID(binding.ByRelayID); len(id) > 0 {
		d.relays = append(d.relays, h.Of4(binding.ByRelayID, id))
	}
	for _, by := range [...]binding.By{binding.ByRemoteID, binding.ByClientID} {
		if id := l.ID(by); len(id) > 0 {
			d.remotes = append(d.remotes, h.Of4(by, id))
		}
	}
}

// strike removes from d the hashes that are also in kept.
func (d *idHashes) strike(kept *idHashes) {
	d.relays = slices.DeleteFunc(d.relays, func(h uint32) bool { return slices.Contains(kept.relays, h) })
	d.remotes = slices.DeleteFunc(d.remotes, func(h uint32) bool { return slices.Contains(kept.remotes, h) })
}

// putIDs puts an entry's ids into the indexes.
func (t *Table) putIDs(place uint64, x record.IDs) {
	t.ids.gather(t.hash, x)
	for _, h := range t.ids.relays {
		t.relays.Postpone(btree.PairOf(h, place))
	}
	for _, h := range t.ids.remotes {
		t.remotes.Postpone(btree.PairOf(h, place))
	}
}

// forgetIDs removes the hashes in t.ids from the indexes, unless an entry at the place still has them.
func (t *Table) forgetIDs(place uint64) {
	d := &t.ids
	if len(d.relays)+len(d.remotes) == 0 {
		return
	}
	var p btree.Path
	if t.clients.Seek(&p, &record.Key{Place: place}) {
		for ok := p.Settle(); ok && p.Place() == place && len(d.relays)+len(d.remotes) > 0; ok = p.Next() {
			var last uint8
			for e := range p.Record().All {
				if n := e.IDs(); n != last {
					t.keptIDs.gather(t.hash, record.IDs{Octets: p.Record().Text(n), IPv4: e.IPv4()})
					d.strike(&t.keptIDs)
					last = n
				}
			}
		}
	}
	for _, h := range d.relays {
		t.relays.Remove(btree.PairOf(h, place))
	}
	for _, h := range d.remotes {
		t.remotes.Remove(btree.PairOf(h, place))
	}
}
