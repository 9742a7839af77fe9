package synthetic

import (
	"bytes"
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestIPv4(t *testing.T) {
	for _, leases := range []int{3 * 243, 3 * 244, 3*244 + 1} { // around a full /24
		s, err := New(Config{Leases: leases, Relays: 3, Links: true, IPv4: true})
		errtest.Must(t, err)
		sink := leasetest.NewSink(time.Time{})
		errtest.Must(t, s.Run(t.Context(), sink))
		seen := sink.Seen()
		if len(seen.Leases) != leases || len(seen.Links) != 3 || len(seen.Links[0].GetPools()) == 0 || seen.Resyncs != 1 {
			t.Fatalf("%d of %d leases, links %v", len(seen.Leases), leases, seen.Links)
		}
		for i := range s.Clients() {
			c, twin, subnet := s.Client4(i), s.Client(i), s.Subnet(i%3)
			l := seen.Leases[netip.PrefixFrom(c.Address, 32)].V4
			info := l.GetRelayAgentInfo()
			if c.Validate() != nil || c.Address.Less(subnet.First) || !c.Address.Less(subnet.Last) || !subnet.Prefix.Contains(subnet.Last) ||
				!bytes.Equal(l.GetHardwareAddress(), c.HardwareAddress) || l.GetLinkName() != s.LinkName(i%3) ||
				!bytes.Equal(binding.SubOption(info, binding.SubOptionCircuitID), twin.InterfaceID) ||
				!bytes.Equal(binding.SubOption(info, binding.SubOptionRemoteID), twin.RemoteID[4:]) ||
				!bytes.Equal(binding.SubOption(info, binding.SubOptionRelayID), subnet.RelayID) {
				t.Fatalf("client %d in %v: %v", i, subnet, l)
			}
		}
	}
	if _, err := New(Config{Leases: 1, Relays: 1<<16 + 1, IPv4: true}); !errors.Is(err, ErrConfig) {
		t.Errorf("too many subnets: %v", err)
	}
}
