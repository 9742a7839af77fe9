// Package prefetch asks the processor to bring memory into its caches, without waiting for it. A plain read brings it there too, but the
// processor can only do a few hundred instructions more until that read is done. Go has no function for this.
package prefetch

import "unsafe"

// Octets begins to bring b into the processor's caches. It is only a hint, and changes no result.
func Octets(b []byte) { octets(b) }

// Value is Octets for the memory at p.
func Value[T any](p *T) { octets(unsafe.Slice((*byte)(unsafe.Pointer(p)), unsafe.Sizeof(*p))) }
