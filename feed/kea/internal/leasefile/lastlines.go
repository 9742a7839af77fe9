package leasefile

import (
	"hash/maphash"
	"slices"
)

// lastLines has the last line of each address, and numbers the addresses from 0. It takes about 32 octets for each. A map takes up to 57, and
// would be most of the agent's memory, on the machine of the DHCP server. The zero value is empty.
type lastLines struct {
	blocks[lastLine] // by number
	len              int
	slots            []uint32 // a hash table with linear probing: a number plus one, or 0
	seed             maphash.Seed
}

type lastLine struct {
	address [16]byte // as in Kea, an address is never leased and a delegated prefix at once
	place   place    // 0: none
}

// numberOf returns the number of an address. A new address gets the next one.
func (l *lastLines) numberOf(address [16]byte) int {
	if 2*l.len >= len(l.slots) {
		l.slots, l.seed = make([]uint32, max(2*len(l.slots), 64)), maphash.MakeSeed()
		for n := range l.len {
			*l.slotOf(l.at(n).address) = uint32(n + 1)
		}
	}
	slot := l.slotOf(address)
	if *slot == 0 {
		l.at(l.len).address = address
		l.len++
		*slot = uint32(l.len)
	}
	return int(*slot) - 1
}

// slotOf returns the slot that has the address, or else the free one where it belongs.
func (l *lastLines) slotOf(address [16]byte) *uint32 {
	for i := maphash.Comparable(l.seed, address); ; i++ {
		slot := &l.slots[i&uint64(len(l.slots)-1)]
		if *slot == 0 || l.at(int(*slot)-1).address == address {
			return slot
		}
	}
}

// appendPlaces appends the places of all last lines, in no order.
func (l *lastLines) appendPlaces(dst []place) []place {
	dst = slices.Grow(dst, l.len)
	for n := range l.len {
		if p := l.at(n).place; p != 0 {
			dst = append(dst, p)
		}
	}
	return dst
}

// blocks is a list that grows without a copy, which would double its memory for a moment.
type blocks[T any] []*[blockLen]T

const blockLen = 1024

// at returns the element n. It is zero until it is set.
func (b *blocks[T]) at(n int) *T {
	for n/blockLen >= len(*b) {
		*b = append(*b, new([blockLen]T))
	}
	return &(*b)[n/blockLen][n%blockLen]
}
