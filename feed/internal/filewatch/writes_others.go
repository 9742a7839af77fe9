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
func Abandoned(_, _ string) bool { return false }
