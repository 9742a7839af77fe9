package localcluster

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/internal/loopback"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestPortsAreReservedUntilRelease(t *testing.T) {
	all, err := freePorts(9)
	errtest.Must(t, err)
	seen := map[string]bool{}
	for i := range all {
		p := &all[i]
		for _, a := range []string{p.leasequery, p.raft, p.gossip, p.grpc, p.http} {
			at := netip.MustParseAddrPort(a)
			if seen[a] || !at.Addr().IsLoopback() {
				t.Errorf("given: %s", a)
			}
			seen[a] = true
			if held, err := loopback.Reserve(at); err == nil {
				t.Errorf("%s can be reserved twice: %v", a, held.Close())
			}
		}
		errtest.Must(t, p.release())
		again, err := loopback.Reserve(netip.MustParseAddrPort(p.grpc))
		if err != nil {
			t.Fatalf("after the release: %v", err)
		}
		errtest.Must(t, again.Close())
	}
}
