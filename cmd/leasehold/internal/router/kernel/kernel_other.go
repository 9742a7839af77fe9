//go:build !linux

package kernel

import (
	"context"
	"errors"
	"net/netip"
	"runtime"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

var errNotLinux = errors.New("routes can be installed only on Linux, and this system is " + runtime.GOOS)

// Kernel exists only on Linux.
type Kernel struct{}

// Open fails on this system.
func Open(Config) (*Kernel, error) { return nil, errNotLinux }

// Close fails on this system.
func (*Kernel) Close() error { return errNotLinux }

// Update fails on this system.
func (*Kernel) Update() (table.Update, error) { return table.Update{}, errNotLinux }

// Routes fails on this system.
func (*Kernel) Routes() ([]table.Route, error) { return nil, errNotLinux }

// Apply fails on this system.
func (*Kernel) Apply([]table.Change) (map[int]error, error) { return nil, errNotLinux }

// Watch fails on this system.
func (*Kernel) Watch(context.Context, func()) error { return errNotLinux }

// FailedNeighbours fails on this system.
func (*Kernel) FailedNeighbours() (map[table.NextHop]bool, error) { return nil, errNotLinux }

// Lookup fails on this system.
func (*Kernel) Lookup(netip.Addr, int) (table.Path, error) { return table.Path{}, errNotLinux }
