package leasefile

import (
	"hash/maphash"
	"slices"
)

// lastLines stores the position of the last line of each address, and numbers the addresses from 0. It needs about 32 octets for each address. A Go
// map would need up to 57, which would be most of the agent's memory. That matters because the agent runs on the DHCP server's machine. The zero value
// is empty.
type lastLines struct {
	blocks[lastLine] // indexed by the number of the address
	len              int
	slots            []uint32 // a hash table with linear probing; a slot has the number of an address plus one, or 0 if it is free
	seed             maphash.Seed
}

type lastLine struct {
	address [16]byte // no prefix length is needed: Kea never leases the same 16 octets as an address and as a prefix at once
	place   place    // 0 if the address has no last line
}

// numberOf returns the number of an address. A new address is added, and gets the next free number.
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

// slotOf returns the slot of the address in the hash table. For an unknown address, it returns the free slot in which to insert it.
func (l *lastLines) slotOf(address [16]byte) *uint32 {
	for i := maphash.Comparable(l.seed, address); ; i++ {
		slot := &l.slots[i&uint64(len(l.slots)-1)]
		if *slot == 0 || l.at(int(*slot)-1).address == address {
			return slot
		}
	}
}

// appendPlaces appends the places of all last lines to dst. They are not sorted.
func (l *lastLines) appendPlaces(dst []place) []place {
	dst = slices.Grow(dst, l.len)
	for n := range l.len {
		if p := l.at(n).place; p != 0 {
			dst = append(dst, p)
		}
	}
	return dst
}

// blocks is a list that grows by adding blocks of a fixed size. A plain slice would be copied when it grows, which doubles its memory for a moment.
type blocks[T any] []*[blockLen]T

const blockLen = 1024

// at returns a pointer to the element with the index n, and grows the list if necessary. A new element has the zero value.
func (b *blocks[T]) at(n int) *T {
	for n/blockLen >= len(*b) {
		*b = append(*b, new([blockLen]T))
	}
	return &(*b)[n/blockLen][n%blockLen]
}
