package localcluster

import (
	"errors"
	"io"
	"net/netip"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/loopback"
)

// ports holds the loopback addresses of one node, and their reservations.
type ports struct {
	leasequery, raft, gossip, grpc, http string
	dhcpv4                               string // the address for DHCPv4 leasequery; set only with Config.IPv4

	held []io.Closer
}

// freePorts finds unused loopback addresses for the given number of nodes, and reserves them if the kernel supports that. The caller must
// release them.
func freePorts(nodes int) (_ []ports, err error) {
	out := make([]ports, nodes)
	defer func() {
		if err != nil {
			for i := range out {
				err = errors.Join(err, out[i].release())
			}
		}
	}()
	loopback4, loopback6 := netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()
	for i := range out {
		p := &out[i]
		for _, want := range []struct {
			addr *string
			host netip.Addr
		}{{&p.leasequery, loopback6}, {&p.raft, loopback4}, {&p.gossip, loopback4}, {&p.grpc, loopback4}, {&p.http, loopback4}} {
			if *want.addr, err = p.reserveAny(want.host); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// reserveAny reserves a random port of host that is free for TCP and UDP, and returns the address.
func (p *ports) reserveAny(host netip.Addr) (string, error) {
	a, held, err := loopback.ReserveAny(host)
	if err != nil {
		return "", err
	}
	p.held = append(p.held, held)
	return a.String(), nil
}

// preferUsual gives the first nodes the default ports, where these are free. If the default port of the first node is in use, the other nodes
// do not get their default ports either. Otherwise commands would ask two different clusters.
func preferUsual(at []ports) {
	at[0].prefer(&at[0].http, cli.UsualHTTP)
	for i := range min(len(at), len(cli.UsualGRPC)) {
		if i == 0 || at[0].grpc == cli.UsualGRPC[0] {
			at[i].prefer(&at[i].grpc, cli.UsualGRPC[i])
		}
		if i == 0 || at[0].leasequery == cli.UsualLeasequery[0] {
			at[i].prefer(&at[i].leasequery, cli.UsualLeasequery[i])
		}
	}
}

// findIPv4 chooses the port at which node i answers DHCPv4 leasequery. If usual is true, it tries the default port first. Later nodes get their
// default ports only if the first node got its default port.
func findIPv4(at []ports, i int, usual bool) (err error) {
	p := &at[i]
	if usual && i < len(cli.UsualLeasequeryIPv4) && (i == 0 || at[0].dhcpv4 == cli.UsualLeasequeryIPv4[0]) {
		p.prefer(&p.dhcpv4, cli.UsualLeasequeryIPv4[i])
	}
	if p.dhcpv4 == "" {
		p.dhcpv4, err = p.reserveAny(netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	}
	return err
}

// prefer tries to reserve the default address usual. If that succeeds, it stores the address in *addr.
func (p *ports) prefer(addr *string, usual string) {
	if held, err := loopback.Reserve(netip.MustParseAddrPort(usual)); err == nil {
		*addr, p.held = usual, append(p.held, held)
	}
}

// release frees all reserved ports of the node.
func (p *ports) release() error {
	var errs []error
	for _, h := range p.held {
		errs = append(errs, h.Close())
	}
	p.held = nil
	return errors.Join(errs...)
}
