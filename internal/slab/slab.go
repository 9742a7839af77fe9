package slab

import (
	"math/bits"
	"os"
	"unsafe"
)

// slabValues is how many values a slab has.
const slabValues = 256

// slab is one allocation.
type slab[T any] struct {
	begin  uintptr // the address of values
	values []T
	used   [slabValues / 64]uint64 // a bit for each value
	count  int                     // of these bits
	untidy bool                    // free values may still have memory of the system
}

func newSlab[T any]() *slab[T] {
	values := make([]T, slabValues)
	return &slab[T]{begin: address(&values[0]), values: values}
}

func (s *slab[T]) full() bool        { return s.count == slabValues }
func (s *slab[T]) empty() bool       { return s.count == 0 }
func (s *slab[T]) isUsed(i int) bool { return s.used[i/64]&(1<<(i%64)) != 0 }
func (s *slab[T]) size() uintptr     { return unsafe.Sizeof(s.values[0]) }

// take returns the first free value of a slab that is not full.
func (s *slab[T]) take() *T {
	word := 0
	for ^s.used[word] == 0 {
		word++
	}
	bit := bits.TrailingZeros64(^s.used[word])
	s.used[word] |= 1 << bit
	s.count++
	return &s.values[word*64+bit]
}

// give marks a value as free. It panics if the value is free already, or of another slab: then a user of the pool has a defect.
func (s *slab[T]) give(v *T) {
	i := int((address(v) - s.begin) / s.size())
	if i >= slabValues || !s.isUsed(i) {
		panic("slab: a value was put back twice, or into the wrong pool")
	}
	s.used[i/64] &^= 1 << (i % 64)
	s.count--
}

// tidy returns those pages of the system that hold only free values.
func (s *slab[T]) tidy() {
	s.untidy = false
	octets := unsafe.Slice((*byte)(unsafe.Pointer(&s.values[0])), slabValues*s.size())
	mask := uintptr(os.Getpagesize() - 1)
	for first := 0; first < slabValues; first++ {
		end := first
		for end < slabValues && !s.isUsed(end) {
			end++
		}
		from := (s.begin + uintptr(first)*s.size() + mask) &^ mask
		if to := (s.begin + uintptr(end)*s.size()) &^ mask; from < to {
			release(octets[from-s.begin : to-s.begin])
		}
		first = end
	}
}
