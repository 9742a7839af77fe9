package bench

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// policyRelays is how many relays the measured policy has.
const policyRelays = 20_000

// manyRelays returns n relays with scattered addresses and random relay-ids, so that the policy compresses as badly as a real policy.
func manyRelays(n int) []config.Relay {
	random, relays := rand.New(rand.NewPCG(1, 2)), make([]config.Relay, n)
	for i := range relays {
		a := [16]byte{0x20, 1, 0xd, 0xb8, 15: 1}
		binary.BigEndian.PutUint32(a[4:], uint32(i)*2654435761) // the factor is odd, so all addresses differ
		relays[i] = config.Relay{Name: fmt.Sprint("bng-", i), Addresses: []string{netip.AddrFrom16(a).String()}, RelayID: fmt.Sprintf("00030001%012x", random.Uint64()>>16)}
	}
	return relays
}

// measurePolicy measures how long it takes to add a relay to a large policy, and the rate of queries over UDP with that policy. The reference
// is an empty policy.
func (m *benchRun) measurePolicy() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	queries, err := m.udpQueries()
	if err != nil {
		return err
	}
	server, err := netip.ParseAddrPort(m.cluster.Nodes[0].LeasequeryUDP)
	if err != nil {
		return err
	}
	size, err := udpAnswerSize(m.ctx, server, queries[0])
	if err != nil {
		return err
	}
	call := &cli.AdminCall{Cluster: m.cluster.GRPC(), Timeout: time.Minute}
	edit := func(change func([]config.Relay) []config.Relay) (time.Duration, error) {
		begin := time.Now()
		_, err := policy.Edit(m.ctx, call, false, func(p *config.Policy) error {
			p.Relays = change(p.Relays)
			return nil
		})
		return time.Since(begin), err
	}
	relays := manyRelays(policyRelays + 1)
	var adds, rates [2]samples // index 0 is the large policy, 1 is the empty policy
	for range turns {
		for i, before := range [][]config.Relay{relays[1:], nil} {
			if _, err := edit(func([]config.Relay) []config.Relay { return before }); err != nil {
				return err
			}
			took, err := edit(func(all []config.Relay) []config.Relay { return append(all, relays[0]) })
			if err != nil {
				return err
			}
			rate, err := udpFlood(m.ctx, server, queries, size, referenceTime/2)
			if err != nil {
				return err
			}
			adds[i], rates[i] = append(adds[i], ms(took)), append(rates[i], rate)
		}
	}
	const reference = "the same with an empty policy"
	m.note(row("policy.add", fmt.Sprintf("a relay is added to a policy with %d, until all nodes obey", policyRelays), adds[0].median(), "ms", adds[1].median(), reference))
	r := row("policy.udp", fmt.Sprintf("UDP, by address, with %d relays in the policy", policyRelays), rates[0].median(), "queries/s", rates[1].median(), reference)
	r.Noise = rates[0].noise(rates[1])
	m.note(r)
	return nil
}
