// Package prefetch asks the CPU to load memory into its caches, without waiting for the result. An ordinary read also fills the cache, but the
// CPU can run only a few hundred more instructions before it must wait for that read. Go's standard library has no prefetch function.
package prefetch

import "unsafe"

// Octets begins to bring b into the processor's caches. It is only a hint, and changes no result.
func Octets(b []byte) { octets(b) }

// Value is Octets for the memory at p.
func Value[T any](p *T) { octets(unsafe.Slice((*byte)(unsafe.Pointer(p)), unsafe.Sizeof(*p))) }
