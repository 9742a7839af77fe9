package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"syscall"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/udp"
)

// listenUDP opens the sockets for leasequery over UDP, at the same port as the TCP listener. It opens none if UDP is off.
func listenUDP(cfg config.Config, tcp net.Addr) (conns []net.PacketConn, err error) {
	if !cfg.UDP.Enabled {
		return nil, nil
	}
	at := cfg.Leasequery.Listen
	if bound, ok := tcp.(*net.TCPAddr); ok {
		at = netip.AddrPortFrom(at.Addr(), bound.AddrPort().Port())
	}
	sockets, err := udp.ListenFreeBind(context.Background(), at, cfg.UDP.Sockets, cfg.UDP.Multicast)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%w: if a DHCP server on this machine uses the port, set udp.enabled: false", err)
	}
	for _, s := range sockets {
		conns = append(conns, s)
	}
	return conns, err
}

// OpenRaw opens the raw socket that sends large answers in fragments. It returns nil if udp.raw_fragments is off. If the process may not
// open the socket, it logs a warning and returns nil.
func OpenRaw(cfg config.UDP, log *slog.Logger) *net.IPConn {
	if !cfg.RawFragments {
		return nil
	}
	raw, err := udp.OpenRaw(context.Background())
	if err != nil {
		log.Warn("CAP_NET_RAW is missing; the system fragments large answers over UDP, perhaps to more than 1,280 octets", "error", err)
		return nil
	}
	return raw
}

// udpConfig converts the configuration for package udp.
func udpConfig(cfg config.Config) udp.Config {
	c := udp.Config{MaxHops: cfg.UDP.MaxHops, Hold: max(cfg.UDP.Hold, 1), Rate: cfg.UDP.Rate, Burst: cfg.UDP.Burst} // a hold of 0 would be the default
	if a := cfg.Leasequery.Listen.Addr(); !a.IsUnspecified() && !a.IsLinkLocalUnicast() {
		c.Source = a
	}
	return c
}

// assembleUDP builds the server for DHCPv6 leasequery over UDP, if UDP is on.
func (n *Process) assembleUDP(engine *leasequery.Engine, policy *leasequery.Policy, metrics *udp.Metrics) {
	if len(n.listeners.UDP) == 0 {
		return
	}
	c := udpConfig(n.cfg)
	c.Answering, c.Queries = n.node.Answering(), n.queries
	if len(n.cfg.UDP.Multicast) > 0 {
		c.Leader = func() bool { return n.node.IsLeader() || n.node.AnswersAlone() }
	}
	c.Raw = n.listeners.Raw6
	n.udp = udp.New(c, engine, policy, n.log.With("part", "udp"), metrics)
}
