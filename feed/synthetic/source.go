package synthetic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// ErrConfig is wrapped by every error about an invalid Config.
var ErrConfig = errors.New("synthetic source configuration")

// maxClients is the limit for the client numbers from which addresses and prefixes are generated.
const maxClients = 1 << 32

// Config specifies which leases a Source generates.
type Config struct {
	Leases    int    // number of leases: half are addresses, half are delegated prefixes; if it is odd, the extra lease is an address
	Relays    int    // number of relays; 0 means 1
	Seed      uint64 // seed for the random parts of DUIDs, IAIDs and times
	Preferred uint32 // preferred lifetime in seconds; 0: 3600
	Valid     uint32 // valid lifetime in seconds; 0: 7200
	Links     bool   // also send each relay's /64 as a link, named by Source.LinkName

	IPv4 bool // generate DHCPv4 leases, one for each client; each link is then a Subnet with a pool
}

// Source is a feed.Source of generated leases.
type Source struct{ config Config }

// New returns a source of generated leases. The error wraps ErrConfig.
func New(config Config) (*Source, error) {
	config.Relays = cmp.Or(config.Relays, 1)
	config.Preferred = cmp.Or(config.Preferred, 3600)
	config.Valid = cmp.Or(config.Valid, 7200)
	if config.Leases < 0 || int64(config.Leases) > 2*maxClients || config.Relays < 0 || int64(config.Relays) > maxClients {
		return nil, fmt.Errorf("%w: %d leases behind %d relays: negative, or too many", ErrConfig, config.Leases, config.Relays)
	}
	if config.IPv4 {
		if err := config.check4(); err != nil {
			return nil, err
		}
	}
	return &Source{config}, nil
}

// Clients returns the number of generated clients. With an odd number of IPv6 leases, the last client has no prefix.
func (s *Source) Clients() int {
	if s.config.IPv4 {
		return s.config.Leases
	}
	return (s.config.Leases + 1) / 2
}

// LinkName returns the name of a relay's link. With Config.Links, the leases behind that relay refer to their link by this name.
func (s *Source) LinkName(relay int) string { return fmt.Sprintf("relay-%d", relay) }

// Run sends all generated leases as one resync and returns. The age of each lease's last transaction is at most half of the preferred lifetime.
func (s *Source) Run(ctx context.Context, sink feed.Sink) error {
	family, send := ingestv1.Family_FAMILY_IPV6, s.send6
	if s.config.IPv4 {
		family, send = ingestv1.Family_FAMILY_IPV4, s.send4
	}
	sink.Expect(int64(s.config.Leases))
	if err := sink.BeginResync(ctx, feed.Statement{Links: s.config.Links, All: true, Family: family}); err != nil {
		return err
	}
	if err := send(ctx, sink); err != nil {
		return err
	}
	return sink.EndResync(ctx)
}

// send6 sends the IPv6 leases. With Config.Links it first sends the links.
func (s *Source) send6(ctx context.Context, sink feed.Sink) error {
	links := 0
	if s.config.Links {
		links = s.config.Relays
	}
	for r := range links {
		relay := s.Relay(r)
		err := sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_DefineLink{DefineLink: &ingestv1.Link{
			Label: s.LinkName(r), Names: []string{s.LinkName(r)}, Prefixes: []string{relay.Prefix.String()}, Relays: []string{relay.Link.String()},
		}}})
		if err != nil {
			return err
		}
	}
	m := newMaker(s, time.Now())
	for i := range s.Clients() {
		if err := m.sendClient(ctx, sink, i); err != nil {
			return err
		}
	}
	return nil
}

// maker generates leases. It reuses one message for all of them.
type maker struct {
	source  *Source
	start   time.Time
	relays  []Relay // a cache of the first maxKeptRelays relays
	change  ingestv1.Change
	lease   ingestv1.Lease
	level   ingestv1.RelayLevel
	options []byte
}

// maxKeptRelays bounds maker.relays.
const maxKeptRelays = 1 << 16

func newMaker(s *Source, start time.Time) *maker {
	m := &maker{source: s, start: start}
	m.change.Change = &ingestv1.Change_Upsert{Upsert: &m.lease}
	m.lease.Relays = []*ingestv1.RelayLevel{&m.level}
	for r := range min(s.config.Relays, maxKeptRelays) {
		m.relays = append(m.relays, s.Relay(r))
	}
	return m
}

func (m *maker) relay(r int) Relay {
	if r < len(m.relays) {
		return m.relays[r]
	}
	return m.source.Relay(r)
}

// sendClient sends the address and the prefix of client i.
func (m *maker) sendClient(ctx context.Context, sink feed.Sink, i int) (err error) {
	c := m.source.Client(i)
	relay := m.relay(c.Relay)
	if m.options, err = appendRelayOptions(m.options[:0], &c, relay.ID); err != nil {
		return err
	}
	config, l := &m.source.config, &m.lease
	link, peer := relay.Link.As16(), c.Peer.As16()
	m.level.LinkAddress, m.level.PeerAddress, m.level.Options = link[:], peer[:], m.options
	back := int64(uint64(c.IAID) % uint64(config.Preferred/2+1))
	transaction := m.start.Unix() - back
	l.Duid, l.Iaid, l.Preferred, l.Valid = c.DUID, c.IAID, config.Preferred, config.Valid
	l.Stamp = uint32(transaction)
	if config.Links {
		l.LinkName = m.source.LinkName(c.Relay)
	}
	address, prefix := c.Address.As16(), c.Prefix.Addr().As16()
	l.Kind, l.Address, l.PrefixLength, l.AgeMs = ingestv1.Kind_KIND_NA, address[:], 128, sink.Now().UnixMilli()-transaction*1000
	if err := sink.Change(ctx, &m.change); err != nil {
		return err
	}
	if 2*i+1 >= config.Leases {
		return nil
	}
	l.Kind, l.Address, l.PrefixLength, l.AgeMs = ingestv1.Kind_KIND_PD, prefix[:], uint32(c.Prefix.Bits()), sink.Now().UnixMilli()-transaction*1000
	return sink.Change(ctx, &m.change)
}
