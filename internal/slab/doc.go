// Package slab allocates many values of one type from a few large allocations, called slabs.
//
// The garbage collector looks up the allocation behind each pointer that it finds. For a million small allocations spread over the heap, these
// lookups take half a second and delay the answers to queries. For a few thousand large allocations, the collector's tables stay in the CPU
// caches.
//
// The collector can only free a whole slab. So this package returns the unused parts of slabs to the operating system, a little
// at a time. Go's statistics still count these parts as heap in use.
package slab
