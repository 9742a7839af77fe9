package slab

import "golang.org/x/sys/unix"

// release returns whole pages to the system. They can still be used: then the system gives new ones, filled with zeros.
func release(pages []byte) {
	_ = unix.Madvise(pages, unix.MADV_DONTNEED) // if the kernel refuses, the memory only stays with this process
}
