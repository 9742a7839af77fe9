package slab

import (
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// TestMemoryReturnsToTheSystem keeps one value in eight. The kernel must say that it has the memory of exactly the others again.
func TestMemoryReturnsToTheSystem(t *testing.T) {
	type page [4096]byte
	if os.Getpagesize() != len(page{}) {
		t.Skip("the system's pages have another size")
	}
	var p Pool[page]
	values := make([]*page, 3*slabValues)
	for i := range values {
		values[i] = p.Get()
		values[i][0] = 1
	}
	for i, v := range values {
		if i%8 != 0 {
			p.Put(v)
		}
	}
	trimAll(&p)
	for i, v := range values {
		var state byte
		if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(v)), uintptr(len(v)), uintptr(unsafe.Pointer(&state))); errno != 0 {
			t.Fatal(errno)
		}
		if resident := state&1 != 0; resident != (i%8 == 0) {
			t.Fatalf("value %d: in memory: %v", i, resident)
		}
	}
}
