package query

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// subscriptionRefusedHint returns advice for `leasehold watch` if a node's settings forbid the subscription, or else "".
func subscriptionRefusedHint(err error, tls bool) string {
	status, ok := errors.AsType[*requestor.StatusError](err)
	switch {
	case !ok:
		return ""
	case status.Status == dhcpv6.StatusNotSupported && tls:
		return "; to allow subscriptions, set active.enabled: true in the configuration of each node, and restart it"
	case status.Status == dhcpv6.StatusNotSupported:
		return "; to allow subscriptions, set active.enabled: true in the configuration of each node, and active.insecure: true to allow them without TLS; then restart it"
	case isUnknownRequestor(status):
		if failed, ok := errors.AsType[*requestor.AttemptsError](err); ok {
			return unknownRequestorHint(failed)
		}
	case status.Status == dhcpv6.StatusNotAllowed && !tls && wording.IsActiveNeedsTLS(status.Text):
		return "; nodes allow subscriptions without TLS only if active.insecure: true is set in their configuration: set it and restart them, or use --tls"
	}
	return ""
}

// isUnknownRequestor reports whether a node refuses a query because it does not know this machine.
func isUnknownRequestor(refusal *requestor.StatusError) bool {
	return refusal.Status == dhcpv6.StatusNotAllowed && wording.IsUnknownRequestor(refusal.Text)
}

// unknownRequestorHint returns advice if a node has refused the query because it does not know this machine. The status NotAllowed is not enough to
// detect this, because a known requestor gets it for a forbidden query type. So the status text is checked too.
func unknownRequestorHint(failed *requestor.AttemptsError) string {
	for _, a := range failed.Attempts {
		if status, ok := errors.AsType[*requestor.StatusError](a.Err); ok && isUnknownRequestor(status) {
			return addToPolicyHint(sourceAddress(a.Server[strings.LastIndexByte(a.Server, ' ')+1:])) // the name of the server may come before the address
		}
	}
	return ""
}

// addToPolicyHint returns advice on how to add this machine to the policy. from is the machine's source address. Even a node's own machine must be
// added: `leasehold init` leaves it out, because all its users could otherwise read all leases without a certificate.
func addToPolicyHint(from netip.Addr) string {
	who, add := "Nodes do not answer this machine. To allow it", "leasehold relays add NAME ADDRESS"
	switch {
	case from.IsLoopback():
		who, add = "The node does not answer its own machine. To let all users of the nodes' machines ask", shell.Command("leasehold relays add this-machine %s", from.String())
	case from.IsValid():
		who = fmt.Sprintf("Nodes do not answer this machine, which asks from %v. To allow it", from)
		add = shell.Command("leasehold relays add NAME %s", from.String()) + "\nIf there is NAT on the way, the node's log has the address that it saw. If the address changes from day to day, allow its /64."
	}
	return fmt.Sprintf("\n%s, an operator runs:\n  %s\n`leasehold bindings` shows operators all leases", who, add)
}

// sourceAddress returns the local address for packets to server, or the zero value if it is unknown. Connecting a UDP socket sends no
// packet.
func sourceAddress(server string) netip.Addr {
	c, err := net.Dial("udp", server)
	if err != nil {
		return netip.Addr{}
	}
	defer func() { _ = c.Close() }() // nothing was written
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap().WithZone("")
}

// notReadyHint returns advice if nodes do not answer because their cluster does not exist yet, or has no majority.
func notReadyHint(failed *requestor.AttemptsError) string {
	for _, a := range failed.Attempts {
		status, ok := errors.AsType[*requestor.StatusError](a.Err)
		if errors.Is(a.Err, requestor.ErrTurnedAway) || ok && status.Status == dhcpv6.StatusQueryTerminated {
			return "\n`leasehold status` shows whether the nodes form a cluster, and which of them are ready"
		}
	}
	return ""
}

// notConfiguredHint returns an explanation if all servers have answered NotConfigured, or else "".
func notConfiguredHint(failed *requestor.AttemptsError, q requestor.Query) string {
	for _, a := range failed.Attempts {
		if status, ok := errors.AsType[*requestor.StatusError](a.Err); !ok || status.Status != dhcpv6.StatusNotConfigured {
			return ""
		}
	}
	switch {
	case q.LinkAddress.IsValid():
		return fmt.Sprintf("\nSo no lease was found: the servers know no link with %v. `leasehold links` lists the links", q.LinkAddress)
	case q.Type == dhcpv6.QueryByAddress:
		return fmt.Sprintf("\nSo no lease was found: %v is in no delegated prefix, and on no link that the servers know", q.Address)
	}
	return ""
}

// udpSilenceHint explains why a server may not answer over UDP, if the network has reported no error.
func udpSilenceHint(failed *requestor.AttemptsError) string {
	for _, a := range failed.Attempts {
		if _, isErrno := errors.AsType[syscall.Errno](a.Err); !isErrno && errors.Is(a.Err, requestor.ErrSilent) {
			return "\nOver UDP servers do not say why they refuse. A node does not answer addresses that are not in the policy (its log names them),\n" +
				"and it answers nobody while it is not ready (`leasehold status`). A firewall may also drop the query or the answer. Without --udp, nodes give the reason"
		}
	}
	return ""
}

// tryUDPHint suggests --udp if the server may answer only over UDP. Such a server refuses TCP connections, or closes them without an
// answer.
func tryUDPHint(failed *requestor.AttemptsError, by dhcpv6.QueryType) string {
	for _, a := range failed.Attempts {
		switch {
		case !errors.Is(a.Err, syscall.ECONNREFUSED) && !errors.Is(a.Err, requestor.ErrTurnedAway):
		case by == dhcpv6.QueryByAddress:
			return "\nIf the server is ISC dhcpd, add --udp: it answers only over UDP"
		default:
			return "\nIf the server is ISC dhcpd, ask by address, with --udp: it answers nothing else"
		}
	}
	return ""
}

// usualPortHint returns a hint that names the usual leasequery port, if a connection was refused. Otherwise it returns "".
func usualPortHint(failed *requestor.AttemptsError) string {
	for _, a := range failed.Attempts {
		if !errors.Is(a.Err, syscall.ECONNREFUSED) {
			continue
		}
		const usual = "\nNodes answer leasequeries at leasequery.listen, port 547 unless it was changed"
		at, err := netip.ParseAddrPort(a.Server[strings.LastIndexByte(a.Server, ' ')+1:]) // the name of the server may come before the address
		if err == nil && at.Addr().IsLoopback() && !slices.Contains(cli.UsualLeasequery, at.String()) {
			return usual + ". If this is the cluster of leasehold dev: --server " + shell.Word(cli.UsualLeasequery[0])
		}
		return usual
	}
	return ""
}

// relayDataHint explains why a query by relay-id or remote-id may not find all leases. It returns "" for other queries.
func relayDataHint(by dhcpv6.QueryType) string {
	if by != dhcpv6.QueryByRelayID && by != dhcpv6.QueryByRemoteID {
		return ""
	}
	return ". This query finds only leases whose relay the DHCP server has recorded. Kea records it with store-extended-info, from each client's next renewal on"
}

// loneNodeHint explains a partial answer. It returns "" if no server has given one.
func (f *QueryFlags) loneNodeHint(failed *requestor.AttemptsError) string {
	switch {
	case !errors.Is(failed, requestor.ErrPartialAnswer):
		return ""
	case !f.partial:
		return "\nA node that is cut off gave a partial answer. To see the leases that it has, add --partial"
	case f.printed == 0:
		return "\nA node that is cut off has no such lease, but it lacks new leases"
	}
	return "\nThis is the partial answer of a node that is cut off: leases may be missing, or may have ended"
}
