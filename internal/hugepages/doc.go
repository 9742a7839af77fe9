// Package hugepages makes Linux use pages of 2 MiB instead of 4 KiB for Go's heap while a program allocates a lot of memory at
// once. On a virtual machine, small pages account for half of the CPU time needed to restore a store.
package hugepages
