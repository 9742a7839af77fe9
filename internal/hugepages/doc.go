// Package hugepages asks Linux to use huge pages (2 MiB instead of 4 KiB) for Go's heap. A program turns them on while it allocates a lot of
// memory at once. On a virtual machine, small pages account for half of the CPU time needed to restore the store of bindings from a snapshot.
package hugepages
