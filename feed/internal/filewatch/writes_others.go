//go:build !linux

package filewatch

import (
	"time"

	"github.com/leasehold/leasehold/internal/host"
)

// Writes reports nothing: only Linux reports that a file was closed.
type Writes struct{}

// WatchWrites returns nil.
func WatchWrites(string) (*Writes, error) { return nil, nil }

// Tell does nothing.
func (*Writes) Tell(_, _ func()) {}

// Close does nothing.
func (*Writes) Close() {}

// Boot returns the zero time: the start of the machine is not known.
func Boot(*host.Host) time.Time { return time.Time{} }

// hasWriter knows nothing.
func hasWriter(string) (has, known bool) { return false, false }

// serverRuns returns false: only Linux lists its sockets in files.
func serverRuns(string, bool, string) bool { return false }

// serverSockets finds none, for the same reason.
func serverSockets(bool) []string { return nil }

// diskIsFull returns false.
func diskIsFull(string) bool { return false }

// newReadOnlyCheck returns a check that finds nothing.
func newReadOnlyCheck() func(path string, ipv4 bool) error {
	return func(string, bool) error { return nil }
}
