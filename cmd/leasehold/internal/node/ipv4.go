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
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/udp"
)

// listenIPv4 opens the sockets of DHCPv4 leasequery.
func (l *Listeners) listenIPv4(ctx context.Context, at netip.AddrPort, log *slog.Logger) (err error) {
	for tries := 1; ; tries++ {
		if l.TCP4, err = listenFreeBind(ctx, "tcp4", "leasequery.listen_ipv4", at.String(), log); err != nil {
			break
		}
		var socket *net.UDPConn
		if socket, err = udp.ListenIPv4(ctx, netip.AddrPortFrom(at.Addr(), l.TCP4.Addr().(*net.TCPAddr).AddrPort().Port())); err == nil {
			l.UDP4 = socket
		}
		if at.Port() != 0 || tries == 10 || !errors.Is(err, syscall.EADDRINUSE) { // a port that is free for TCP may be taken for UDP
			break
		}
		l.TCP4.Close()
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("leasequery.listen_ipv4: %w: another program has the port (`ss -tulpn sport = %d` names it), and a node never shares it. "+
			"%s. ISC dhcpd and dhcrelay take the port of all addresses: "+
			"beside them the node needs another machine or network namespace", err, at.Port(), config.BesideKea)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("leasequery.listen_ipv4: %w: %s", err, lowPortsHint)
	}
	return fmt.Errorf("leasequery.listen_ipv4: %w", err)
}

// assembleIPv4 builds the servers of DHCPv4 leasequery, if it is on. They share their metrics with the DHCPv6 servers.
func (n *Process) assembleIPv4(engine *leasequery.Engine, policy *leasequery.Policy, overTCP *bulk.Metrics, overUDP *udp.Metrics) {
	if n.listeners.TCP4 == nil {
		return
	}
	b, u := n.bulkConfigIPv4(&n.cfg), udpConfig(n.cfg)
	b.Answering, b.Queries = n.node.Answering(), n.queries
	u.Answering, u.Queries = n.node.Answering(), n.queries
	n.bulk4 = bulk.NewIPv4(b, engine, policy, n.log.With("part", "bulk ipv4"), overTCP)
	n.udp4 = udp.NewIPv4(u, engine, policy, n.log.With("part", "udp ipv4"), overUDP)
}

// bulkConfigIPv4 returns the configuration of the DHCPv4 bulk server, which has the same limits as the DHCPv6 server. It does not log lowered
// limits, because they are already logged for DHCPv6.
func (n *Process) bulkConfigIPv4(cfg *config.Config) bulk.Config {
	return n.budget.lowerLimits(BulkConfig(*cfg, n.tls), daemon.OpenFiles(), slog.New(slog.DiscardHandler))
}

// bulkServers returns the TCP server of each family that is on.
func (n *Process) bulkServers() []*bulk.Server {
	if n.bulk4 == nil {
		return []*bulk.Server{n.bulk}
	}
	return []*bulk.Server{n.bulk, n.bulk4}
}

// connections returns the open connections of requestors, of both families.
func (n *Process) connections() (all []bulk.Connection) {
	for _, s := range n.bulkServers() {
		all = append(all, s.Connections()...)
	}
	return all
}
