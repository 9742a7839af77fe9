package filewatch

import "github.com/leasehold/leasehold/internal/host"

// KernelOf returns the kernel of the machine h. One goroutine at a time may use the result.
func KernelOf(h *host.Host) host.Kernel {
	if h != nil {
		return h.Kernel
	}
	return host.Kernel{HasWriter: hasWriter, ServerRuns: serverRuns, ServerSockets: serverSockets, DiskIsFull: diskIsFull, CheckReadOnly: newReadOnlyCheck()}
}
