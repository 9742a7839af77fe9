package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// How long, and how often, a node tries to listen at an IPv6 address that is still tentative. Duplicate address detection takes up to two
// seconds by default.
const (
	tentativeWait = 5 * time.Second
	tentativePoll = 100 * time.Millisecond
)

// Listeners are the sockets of a node.
type Listeners struct {
	Raft, GRPC, HTTP, Leasequery net.Listener
	UDP                          []net.PacketConn // none where leasequery over UDP is off
	Raw6                         *net.IPConn      // nil if UDP or udp.raw_fragments is off, or if the process may not open a raw socket
	TCP4                         net.Listener     // nil where DHCPv4 leasequery is off
	UDP4                         net.PacketConn
	// Gossip opens the sockets of gossip; nil: memberlist does.
	Gossip func() memberlist.NodeAwareTransport
}

// listen opens every socket of the node, so that a port that is taken is reported before anything runs.
func listen(ctx context.Context, cfg config.Config, log *slog.Logger) (l Listeners, err error) {
	defer func() {
		if err != nil {
			l.close()
		}
	}()
	if l.Raft, err = listenTCP(ctx, "raft", cfg.Raft.Listen); err != nil {
		return l, err
	}
	if l.GRPC, err = listenTCP(ctx, "grpc", cfg.GRPC.Listen); err != nil {
		return l, err
	}
	if l.HTTP, err = listenTCP(ctx, "http", cfg.HTTP.Listen); err != nil {
		return l, err
	}
	if usesGossip(&cfg) { // memberlist opens its sockets itself, later
		trial, err := listenTCP(ctx, "gossip", cfg.Gossip.Listen)
		if err != nil {
			return l, err
		}
		trial.Close()
	}
	if l.Leasequery, err = listenForRelays(ctx, cfg.Leasequery.Listen.String(), log); err != nil {
		return l, err
	}
	for _, a := range cfg.Leasequery.AlsoTCP {
		more, err := net.Listen("tcp", a.String())
		if err != nil {
			return l, fmt.Errorf("listen at leasequery.also_tcp: %w", err)
		}
		l.Leasequery = joinListeners(l.Leasequery, more)
	}
	if l.UDP, err = listenUDP(cfg, l.Leasequery.Addr()); err == nil && cfg.Leasequery.ListenIPv4.IsValid() {
		err = l.listenIPv4(ctx, cfg.Leasequery.ListenIPv4, log)
	}
	if err == nil && len(l.UDP) > 0 {
		l.Raw6 = OpenRaw(cfg.UDP, log)
	}
	return l, err
}

// usesGossip reports whether a node must discover other nodes.
func usesGossip(cfg *config.Config) bool {
	return len(cfg.Cluster.Join) > 0 || cfg.Cluster.BootstrapExpect != 1
}

// listenFreeBind listens at addr even if the machine does not have that address yet. keepalived gives a virtual address only to a node that
// is ready.
func listenFreeBind(ctx context.Context, network, key, addr string, log *slog.Logger) (net.Listener, error) {
	l, err := net.Listen(network, addr)
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		if l, err = (&net.ListenConfig{Control: freeBind}).Listen(ctx, network, addr); err == nil {
			log.Warn("this machine does not have the address of "+key+" now; the node answers there when it comes, as a virtual address does", "address", addr)
		}
	}
	return l, err
}

func listenForRelays(ctx context.Context, addr string, log *slog.Logger) (net.Listener, error) {
	l, err := listenFreeBind(ctx, "tcp", "leasequery.listen", addr, log)
	if err != nil {
		return nil, fmt.Errorf("listen for leasequery: %w%s", err, listenHint("leasequery", err))
	}
	return l, nil
}

// listenTCP listens at addr. name is the section of the configuration that has the address, such as "raft". If the address is still tentative,
// as after a boot, listenTCP waits for it.
func listenTCP(ctx context.Context, name, addr string) (net.Listener, error) {
	ctx, cancel := context.WithTimeout(ctx, tentativeWait)
	defer cancel()
	for {
		l, err := net.Listen("tcp", addr)
		if err == nil {
			return l, nil
		}
		if !isTentative(err) {
			return nil, fmt.Errorf("listen for %s: %w%s", name, err, listenHint(name, err))
		}
		select {
		case <-time.After(tentativePoll):
		case <-ctx.Done():
			return nil, fmt.Errorf("listen for %s: %w: the address is still tentative: the link is down, or another machine has it too (see `ip address`)", name, err)
		}
	}
}

// isTentative reports whether listening failed at an address that an interface has, but may not use yet (RFC 4862 5.4).
func isTentative(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	if !ok || !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return false
	}
	at, ok := op.Addr.(*net.TCPAddr)
	own, _ := net.InterfaceAddrs() // without them the address counts as missing
	return ok && slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, ok := a.(*net.IPNet)
		return ok && prefix.IP.Equal(at.IP)
	})
}

// listenHint returns advice for the operator after listening has failed, or "" if it has no advice. name is the section of the configuration
// that has the address, such as "raft".
func listenHint(name string, err error) string {
	switch {
	case errors.Is(err, syscall.EADDRNOTAVAIL) && (name == "http" || name == "leasequery"):
		return ": this machine does not have that address; change " + name + ".listen"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return ": this machine does not have that address; is this the configuration of another machine? Behind NAT set raft.listen, grpc.listen " +
			"and gossip.listen to the machine's own address, and raft.advertise, grpc.advertise and gossip.advertise to the address that others use"
	case errors.Is(err, syscall.EADDRINUSE):
		return ": another process uses the port (perhaps this node runs already): end it, or change " + name + ".listen"
	case errors.Is(err, syscall.EACCES):
		return ": " + lowPortsHint + "; or change " + name + ".listen"
	}
	return ""
}

// lowPortsHint is the advice when the node has no permission to open a port below 1024. It names a sysctl for containers, because there only
// root gets capabilities.
const lowPortsHint = "ports below 1024 need root or CAP_NET_BIND_SERVICE, which the unit leasehold.service gives; " +
	"in a container, lower the sysctl net.ipv4.ip_unprivileged_port_start to this port instead"

func (l *Listeners) close() {
	for _, x := range []net.Listener{l.Raft, l.GRPC, l.HTTP, l.Leasequery, l.TCP4} {
		if x != nil {
			x.Close()
		}
	}
	for _, c := range l.UDP {
		c.Close()
	}
	if l.UDP4 != nil {
		l.UDP4.Close()
	}
	if l.Raw6 != nil {
		l.Raw6.Close()
	}
}
