package record

import "github.com/leasehold/leasehold/fsm/binding"

// IDs is the octet string of an entry that has its relay-ids and remote-ids: the relay chain or, of an IPv4 lease, the options.
type IDs struct {
	Octets []byte
	IPv4   bool
}

// IDs returns the octets that have the entry's relay-ids and remote-ids.
func (e *Entry) IDs() IDs {
	if e.IPv4() {
		return IDs{e.Options, true}
	}
	return IDs{e.Chain, false}
}

// IDs returns the number of the record's octet string that has the entry's relay-ids and remote-ids.
func (p Packed) IDs() uint8 {
	if p.IPv4() {
		return p[4]
	}
	return p[2]
}

// Of4 returns the hash of an id of an IPv4 lease. It differs from the IPv6 hash of the same id, so that a query by relay-id does not visit the
// relay's clients of the other family.
func (h Hasher) Of4(by binding.By, id []byte) uint32 { return h.Of(id) + uint32(by) }
