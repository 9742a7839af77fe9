package membership

import (
	"net"
	"net/netip"
	"slices"
)

// advertised picks an address that other nodes can reach among the addresses (has) that the advertised name resolves to. Debian
// resolves a machine's own name to 127.0.1.1, which no other node can reach. In that case advertised uses the listen address or
// the source address of outgoing traffic, and logs one warning.
func (g *Gossip) advertised(name string, has []string) string {
	beyond := func(s string) bool {
		a, err := netip.ParseAddr(s)
		return err == nil && !a.IsLoopback() && !a.IsUnspecified()
	}
	bound, _, _ := net.SplitHostPort(g.cfg.Bind) // New has validated Bind
	if a, err := netip.ParseAddr(bound); err == nil && a.IsLoopback() {
		return has[0] // the node listens on loopback only
	}
	if i := slices.IndexFunc(has, beyond); i >= 0 {
		return has[i]
	}
	use := has[0]
	if candidates := append([]string{bound}, g.outgoing()...); slices.ContainsFunc(candidates, beyond) {
		use = candidates[slices.IndexFunc(candidates, beyond)]
	}
	if !g.warned {
		g.warned = true
		g.cfg.Logger.Warn("the name in gossip.advertise has a loopback address here, which other nodes cannot reach; set an IP address instead, or remove the name from that line of /etc/hosts",
			"name", name, "address", has[0], "used", use)
	}
	return use
}

// checkOwnName logs one warning if addr, an entry of Join, is this node's name and resolves to a loopback address (place), as on
// Debian. If gossip listens only on another address, the node would mistake itself for a peer that does not answer.
func (g *Gossip) checkOwnName(addr, place string) {
	name, _, _ := net.SplitHostPort(addr) // lookup has validated addr
	at, err := netip.ParseAddrPort(place)
	bound, boundErr := netip.ParseAddrPort(g.cfg.Bind)
	if g.misnamed || err != nil || boundErr != nil || net.ParseIP(name) != nil || !at.Addr().IsLoopback() || at.Port() != bound.Port() {
		return
	}
	if bound.Addr().IsLoopback() || bound.Addr().IsUnspecified() {
		return // the node can reach itself at that address
	}
	g.misnamed = true
	g.cfg.Logger.Warn("a name in cluster.join is this node's own, and has a loopback address here; write the node's IP address instead, or remove the name from that line of /etc/hosts",
		"name", name, "address", at.Addr(), "write", g.Addr())
}

// outgoing returns the source addresses that this machine uses to reach the nodes in Join. It sends no packets.
func (g *Gossip) outgoing() (out []string) {
	for _, to := range g.cfg.Join {
		c, err := net.Dial("udp", to)
		if err != nil {
			continue // the name does not resolve yet, or there is no route
		}
		if a, ok := c.LocalAddr().(*net.UDPAddr); ok {
			out = append(out, a.AddrPort().Addr().Unmap().String())
		}
		_ = c.Close() // it was never used
	}
	return out
}
