package requestor4

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// Query says what to ask for. At most one of its keys is set; without any, a query over TCP asks for all addresses.
type Query struct {
	Address  netip.Addr // over UDP only
	MAC      []byte     // of Ethernet
	ClientID []byte
	RemoteID []byte
	RelayID  []byte // over TCP only

	Options []dhcpv4.OptionCode // the parameter request list
	Trial   bool                // marks a manual test: nodes record it apart from the queries of relays
}

// AppendUDP appends the DHCPLEASEQUERY. Its answer goes to giaddr: to the port that the query is sent from if the server knows RFC 8357,
// otherwise to port 67.
func (q *Query) AppendUDP(dst []byte, xid uint32, giaddr netip.Addr) []byte {
	start := len(dst)
	return dhcpv4.AppendPadding(q.append(dst, dhcpv4.MessageLeasequery, xid, giaddr), start)
}

// AppendTCP appends the DHCPBULKLEASEQUERY, as a frame.
func (q *Query) AppendTCP(dst []byte, xid uint32) []byte {
	dst, mark := dhcpv4.OpenFrame(dst)
	return dhcpv4.CloseFrame(q.append(dst, dhcpv4.MessageBulkLeasequery, xid, netip.Addr{}), mark)
}

func (q *Query) append(dst []byte, t dhcpv4.MessageType, xid uint32, giaddr netip.Addr) []byte {
	h := dhcpv4.Header{Op: dhcpv4.BootRequest, TransactionID: xid, ClientAddress: q.Address, RelayAddress: giaddr, HardwareAddress: q.MAC}
	if len(q.MAC) > 0 {
		h.HardwareType = dhcpv4.HardwareEthernet
	}
	dst = h.Append(dst, t)
	var space [512]byte
	if list := space[:0]; len(q.Options) > 0 {
		for _, c := range q.Options {
			list = append(list, byte(c))
		}
		dst = dhcpv4.AppendOption(dst, dhcpv4.OptionRequestList, list)
	}
	if q.Trial {
		dst = dhcpv4.AppendOption(dst, dhcpv4.OptionVendorClass, []byte(querylog.TrialVendorClass))
	}
	if len(q.ClientID) > 0 {
		dst = dhcpv4.AppendOption(dst, dhcpv4.OptionClientID, q.ClientID)
	}
	info := dhcpv4.SubOptions(space[:0])
	if len(q.RemoteID) > 0 {
		info = info.Append(dhcpv4.SubOptionRemoteID, q.RemoteID)
	}
	if len(q.RelayID) > 0 {
		info = info.Append(dhcpv4.SubOptionRelayID, q.RelayID)
	}
	if t == dhcpv4.MessageLeasequery {
		info = info.Append(dhcpv4.SubOptionRelayPort, nil)
	}
	if len(info) > 0 {
		dst = dhcpv4.AppendOption(dst, dhcpv4.OptionRelayAgentInfo, info)
	}
	return dhcpv4.AppendEnd(dst)
}

// withPorts adds port 67 to the servers that were given without a port.
func withPorts(servers []string) (out []string, _ error) {
	for _, s := range servers {
		s = strings.TrimSpace(s)
		if strings.Count(s, ":") > 1 { // an IPv6 address, with or without a port
			return nil, fmt.Errorf("%w: server %q: DHCPv4 leasequery needs the server's IPv4 address", requestor.ErrQuery, s)
		}
		if s != "" && !strings.Contains(s, ":") {
			s = net.JoinHostPort(s, strconv.Itoa(dhcpv4.ServerPort))
		}
		out = append(out, s)
	}
	return out, nil
}
