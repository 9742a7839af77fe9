// Package porttest reserves ports for the servers that tests start.
package porttest

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/internal/loopback"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// Reserve returns an address of 127.0.0.1 whose port is free for TCP and UDP. Until the test ends, no other test gets that port.
// A connection to it is refused while no server listens there.
func Reserve(tb testing.TB) netip.AddrPort {
	tb.Helper()
	at, held, err := loopback.ReserveAny(netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	errtest.Must(tb, err)
	tb.Cleanup(func() { errtest.Must(tb, held.Close()) })
	return at
}
