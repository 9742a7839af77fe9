package localcluster

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
)

// ports are the loopback addresses of one node, and what keeps others away from them.
type ports struct {
	leasequery, raft, gossip, grpc, http string
	dhcpv4                               string // only with Config.IPv4

	held []io.Closer
}

// Ports are chosen below those that kernels give to whoever connects: a node that is started again must find its own free.
const (
	firstPort = 10240
	lastPort  = 32767
)

// freePorts finds loopback addresses for nodes on this machine that nobody uses, and holds them where the kernel can do
// that. Whoever gets them releases them.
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
			if *want.addr, err = p.find(want.host); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// find finds and holds a port for a node on this machine that is free for TCP and UDP.
func (p *ports) find(host netip.Addr) (string, error) {
	var last error
	for range 500 {
		a := netip.AddrPortFrom(host, uint16(firstPort+rand.IntN(lastPort-firstPort+1)))
		if last = p.take(a); last == nil {
			return a.String(), nil
		}
	}
	return "", fmt.Errorf("find a port on %s that is free for TCP and UDP: %w", host, last)
}

// take holds a port for a node on this machine, if it is free for TCP and UDP.
func (p *ports) take(a netip.AddrPort) error {
	held, err := hold(a)
	if err != nil {
		return err
	}
	udp, err := net.ListenPacket("udp", a.String())
	if err != nil {
		return errors.Join(err, held.Close())
	}
	p.held = append(p.held, held)
	return udp.Close()
}

// preferUsual gives the first nodes on this machine the usual ports, each if it is free. If somebody else has that of the first node, the
// others do not get theirs: commands would ask two clusters.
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

// findIPv4 finds the port at which node i answers DHCPv4 leasequery: if it may, the usual one, by the rule of preferUsual.
func findIPv4(at []ports, i int, usual bool) (err error) {
	p := &at[i]
	if usual && i < len(cli.UsualLeasequeryIPv4) && (i == 0 || at[0].dhcpv4 == cli.UsualLeasequeryIPv4[0]) {
		p.prefer(&p.dhcpv4, cli.UsualLeasequeryIPv4[i])
	}
	if p.dhcpv4 == "" {
		p.dhcpv4, err = p.find(netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	}
	return err
}

// prefer gives a node on this machine another port, if it is free.
func (p *ports) prefer(addr *string, usual string) {
	if p.take(netip.MustParseAddrPort(usual)) == nil {
		*addr = usual
	}
}

// release lets others have the ports that were held for a node on this machine.
func (p *ports) release() error {
	var errs []error
	for _, h := range p.held {
		errs = append(errs, h.Close())
	}
	p.held = nil
	return errors.Join(errs...)
}
