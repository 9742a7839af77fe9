package node

import (
	"net"
	"net/http"

	"github.com/leasehold/leasehold/internal/notready"
)

// readyHeader returns the HTTP header from which `leasehold ready` learns the node's leader lease and listening addresses. That command
// needs them to direct relays to the node.
func (n *Process) readyHeader() http.Header {
	h := http.Header{notready.LeaseHeader: {n.cfg.Raft.LeaderLease.String()}}
	for _, l := range []net.Listener{n.listeners.Leasequery, n.listeners.TCP4} {
		if l != nil {
			h.Add(notready.ListensHeader, l.Addr().(*net.TCPAddr).IP.String())
		}
	}
	for _, at := range n.cfg.Leasequery.AlsoTCP {
		if at.Addr().Is6() { // these sockets speak DHCPv6, which is of no use to a relay of DHCPv4
			h.Add(notready.ListensHeader, at.Addr().String())
		}
	}
	return h
}
