package bulk

import (
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// Limits for connections of requestors that are unknown and cannot show a certificate.
const (
	strangerTimeout = time.Second // to send a query and get NotAllowed
	maxTurnedAway   = 16          // at once
)

// turnAway closes the connection of an unknown requestor. RFC 5460 7.1 recommends doing so at once, because connections cost something. But
// then a relay that the operator forgot to configure would never report why it gets no leases. So a few such requestors at a time may send
// a query, and get NotAllowed; all others are closed at once.
func (s *Server) turnAway(socket net.Conn, peer netip.AddrPort) {
	if s.config().TLS.Mode == starttls.Required || !s.admission.lodge(s, socket) {
		s.recordTurnedAway(peer.Addr(), nil, refusedStranger)
		_ = socket.Close() // it was never used, so an error does not matter
		return
	}
	go func() {
		defer s.serving.Done()
		defer s.admission.dislodge(socket)
		s.tellStranger(socket, peer)
	}()
}

// tellStranger answers the first message of an unknown requestor with a status. Errors do not matter: the connection closes next anyway.
func (s *Server) tellStranger(socket net.Conn, peer netip.AddrPort) {
	if socket.SetDeadline(time.Now().Add(strangerTimeout)) != nil {
		return
	}
	frame, err := dhcpv6.NewReader(socket, nil).Next()
	if err != nil {
		return
	}
	m, err := s.family.parse(frame)
	if err != nil {
		return
	}
	status, text := dhcpv6.StatusNotAllowed, notAllowed
	switch m.kind {
	case kindQuery, kindSubscription:
		s.strangers.Asked(peer.Addr())
		s.config().Queries.Add(querylog.From{Address: peer.Addr(), Stranger: true},
			&querylog.Outcome{Query: s.family.describe(m), End: querylog.Refused, Status: status, Reason: text, Last: time.Now()})
	case kindStartTLS:
		s.recordTurnedAway(peer.Addr(), nil, refusedStranger)
		status, text = dhcpv6.StatusTLSConnectionRefused, "TLS is not available"
	default:
		return
	}
	out, mark := dhcpv6.OpenFrame(nil)
	if out, err = s.family.refuse(out, socket, m, status, text); err != nil {
		return
	}
	if out, err = dhcpv6.CloseFrame(out, mark); err != nil {
		return
	}
	if _, err := socket.Write(out); err != nil {
		return
	}
	if half, ok := socket.(halfCloser); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, socket) // closing with unread input could destroy the answer on its way
	}
}

// lodge counts the connection of an unknown requestor that will get NotAllowed, until dislodge; it returns false when there are too many of
// them.
func (a *admission) lodge(s *Server, socket net.Conn) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed || len(a.turned) >= maxTurnedAway {
		return false
	}
	a.turned[socket] = struct{}{}
	s.serving.Add(1) // under mu, so that none is added once Drain waits
	return true
}

func (a *admission) dislodge(socket net.Conn) {
	_ = socket.Close() // close may have come before
	a.mu.Lock()
	delete(a.turned, socket)
	a.mu.Unlock()
}
