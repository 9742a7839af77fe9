// Package slab takes many values of one type from few large allocations.
//
// The garbage collector looks up each allocation that it finds a pointer to. For a million small ones, all over the heap, that takes half a
// second, and answers wait meanwhile. For a few thousand large ones its tables stay in the processor's caches.
//
// The collector can only free a whole slab. So this package itself returns the unused parts of slabs to the system, a little at a time. Go's
// statistics still count these parts as heap in use.
package slab
