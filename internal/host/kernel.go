package host

// Kernel has the questions by which an agent finds out whether its DHCP server writes the lease file at path.
type Kernel struct {
	// HasWriter reports whether a process has the file open for writing, if the agent may know that.
	HasWriter func(path string) (has, known bool)
	// ServerRuns reports whether the program runs as a DHCP server.
	ServerRuns func(program string, ipv4 bool, path string) bool
	// ServerSockets names the sockets that have the port of a DHCP server. A server that starts again has others.
	ServerSockets func(ipv4 bool) []string
	// DiskIsFull reports whether a write may have failed for lack of space.
	DiskIsFull func(path string) bool
	// CheckReadOnly returns an error if the file system has become read-only under a running server.
	CheckReadOnly func(path string, ipv4 bool) error
}

// IsAbandoned reports whether the program runs, while it is certain that no process has the file open for writing. DHCP servers keep their lease
// file open. So true means that the server writes another file, or none.
func (k *Kernel) IsAbandoned(program string, ipv4 bool, path string) bool {
	has, known := k.HasWriter(path)
	return known && !has && k.ServerRuns(program, ipv4, path)
}
