package synthetic

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// The generated subnets are parts of 10.0.0.0/8, because the IPv4 ranges for documentation are too small.
const (
	network4     = 10 << 24
	network4Bits = 24 // number of host bits
	firstPooled  = 10 // addresses of a subnet before its pool
)

// Subnet is the IPv4 subnet behind a generated relay.
type Subnet struct {
	Prefix      netip.Prefix
	Relay       netip.Addr // the relay's address (giaddr), which is outside the pool
	RelayID     []byte     // sub-option 12 of option 82: the same as Relay.ID
	First, Last netip.Addr // the bounds of the pool. The leases begin at First; Last is always free
}

// hostBits4 returns the number of host bits of each subnet. A subnet is at least a /24, with room for its clients and some free addresses.
func (c *Config) hostBits4() int {
	return max(8, bits.Len(uint((c.Leases+c.Relays-1)/c.Relays+firstPooled+2)))
}

func (s *Source) address4(relay, host int) netip.Addr {
	var a [4]byte
	binary.BigEndian.PutUint32(a[:], uint32(network4+relay<<s.config.hostBits4()+host))
	return netip.AddrFrom4(a)
}

// Subnet returns the subnet of relay number r, counted from 0. Use it only with Config.IPv4.
func (s *Source) Subnet(r int) Subnet {
	host := s.config.hostBits4()
	return Subnet{Prefix: netip.PrefixFrom(s.address4(r, 0), 32-host), Relay: s.address4(r, 1), RelayID: s.Relay(r).ID,
		First: s.address4(r, firstPooled), Last: s.address4(r, 1<<host-2)}
}

// Client4 returns the DHCPv4 lease of client number i, counted from 0. The lease is in Subnet(i % Config.Relays). Use Client4 only with
// Config.IPv4. The client has the same MAC address, relay port and remote-id as Client(i): both represent the same customer.
func (s *Source) Client4(i int) binding.Lease4 {
	var l binding.Lease4
	s.fill4(&l, i)
	return l
}

// fill4 sets l to the lease of client i. It reuses the slices of l.
func (s *Source) fill4(l *binding.Lease4, i int) {
	relay := i % s.config.Relays
	l.Address, l.HardwareType = s.address4(relay, firstPooled+i/s.config.Relays), 1
	l.HardwareAddress = append(binary.BigEndian.AppendUint32(append(l.HardwareAddress[:0], 2), uint32(i>>8)), byte(i))
	l.ClientID = append(append(l.ClientID[:0], 1), l.HardwareAddress...)
	info := appendHex(append(append(l.RelayAgentInfo[:0], binding.SubOptionCircuitID, 11), "eth0:"...), uint32(i), 6)
	info = appendHex(append(append(info, binding.SubOptionRemoteID, 12), "line"...), uint32(i), 8)
	info = binary.BigEndian.AppendUint32(append(info, binding.SubOptionRelayID, 14, 0, 2), enterprise)
	l.RelayAgentInfo = appendHex(append(info, 'r'), uint32(relay), 7)
}

// send4 sends the IPv4 leases. With Config.Links it first sends the subnets.
func (s *Source) send4(ctx context.Context, sink feed.Sink) error {
	var names []string
	for r := 0; s.config.Links && r < s.config.Relays; r++ {
		subnet := s.Subnet(r)
		names = append(names, s.LinkName(r))
		link := binding.Link{Label: names[r], Names: names[r:], Prefixes: []netip.Prefix{subnet.Prefix}, Pools: binding.AppendRange(nil, subnet.First, subnet.Last)}
		if err := sink.Change(ctx, feed.DefineLink(&link)); err != nil {
			return err
		}
	}
	var client binding.Lease4
	l := &ingestv1.Lease4{Address: make([]byte, 4), HardwareType: 1, Valid: s.config.Valid}
	change, start := &ingestv1.Change{Change: &ingestv1.Change_Upsert4{Upsert4: l}}, time.Now().Unix()
	for i := range s.config.Leases {
		s.fill4(&client, i)
		*(*[4]byte)(l.Address) = client.Address.As4()
		l.HardwareAddress, l.ClientId, l.RelayAgentInfo = client.HardwareAddress, client.ClientID, client.RelayAgentInfo
		if s.config.Links {
			l.LinkName = names[i%s.config.Relays]
		}
		transaction := start - int64(rand.NewPCG(s.config.Seed, uint64(i)).Uint64()%uint64(min(s.config.Preferred, s.config.Valid)/2+1))
		l.Stamp, l.AgeMs = uint32(transaction), sink.Now().UnixMilli()-transaction*1000
		if err := sink.Change(ctx, change); err != nil {
			return err
		}
	}
	return nil
}

// check4 returns an error if the subnets do not fit into their network.
func (c *Config) check4() error {
	if host := c.hostBits4(); host > network4Bits || c.Relays > 1<<(network4Bits-host) {
		return fmt.Errorf("%w: %d IPv4 leases behind %d relays do not fit into 10.0.0.0/8", ErrConfig, c.Leases, c.Relays)
	}
	return nil
}
