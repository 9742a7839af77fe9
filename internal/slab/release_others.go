//go:build !linux

package slab

// release does nothing: on this system the memory stays with the process until its whole slab is free.
func release([]byte) {}
