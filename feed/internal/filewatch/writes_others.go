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

// Abandoned returns false: only Linux reports whether a file has a writer.
func Abandoned(string, bool, string) bool { return false }

// HasWriter knows nothing.
func HasWriter(string) (has, known bool) { return false, false }

// DhcpdRuns returns false: only Linux lists its sockets in files.
func DhcpdRuns(bool) bool { return false }

// ServerSockets finds none, for the same reason.
func ServerSockets(bool) []string { return nil }

// DiskIsFull returns false.
func DiskIsFull(string) bool { return false }

// ReadOnly returns a check that finds nothing.
func ReadOnly() func(path string, ipv4 bool) error { return func(string, bool) error { return nil } }
