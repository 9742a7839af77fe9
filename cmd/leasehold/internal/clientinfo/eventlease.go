package clientinfo

import (
	"net/netip"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// IPVersion returns 4 or 6; 0 for the zero address.
func IPVersion(a netip.Addr) uint32 { return map[int]uint32{32: 4, 128: 6}[a.BitLen()] }

// EventLease says who holds what, and where, as commands print it. An id that is no printable text is in hex, behind 0x.
type EventLease struct {
	Address      string `json:"address,omitempty"`
	Prefix       string `json:"prefix,omitempty"`
	DUID         string `json:"duid,omitempty"`
	MAC          string `json:"mac,omitempty"`
	ClientID     string `json:"client_id,omitempty"` // of a DHCPv4 client without a hardware address
	HostName     string `json:"host_name,omitempty"`
	Source       string `json:"source,omitempty"`
	Link         string `json:"link,omitempty"`
	Relay        string `json:"relay,omitempty"`
	RelayID      string `json:"relay_id,omitempty"`
	Port         string `json:"port,omitempty"`
	Uplink       string `json:"uplink,omitempty"`
	RemoteID     string `json:"remote_id,omitempty"`
	SubscriberID string `json:"subscriber_id,omitempty"`
}

// EventLeaseOf returns a lease as commands print it.
func EventLeaseOf(l *adminv1.EventLease) EventLease {
	out := EventLease{Address: l.GetAddress(), DUID: binding.FormatDUID(l.GetClient()), MAC: binding.FormatDUID(l.GetMac()), HostName: Printable(l.GetHostName()),
		Source: l.GetSource(), Link: l.GetLink(), Relay: l.GetRelay(), RelayID: Printable(l.GetRelayId()), Port: Printable(l.GetPort()),
		Uplink: Printable(l.GetUplink()), RemoteID: Printable(l.GetRemoteId()), SubscriberID: Printable(l.GetSubscriberId())}
	if strings.Contains(out.Address, "/") {
		out.Address, out.Prefix = "", out.Address
	} else if !strings.Contains(out.Address, ":") {
		out.DUID, out.ClientID = "", out.DUID
	}
	return out
}

// Fields returns the names and values of all fields but the address and the prefix, also of the empty ones.
func (l *EventLease) Fields() [][2]string {
	return [][2]string{{"duid", l.DUID}, {"mac", l.MAC}, {"client_id", l.ClientID}, {"host_name", l.HostName}, {"port", l.Port}, {"uplink", l.Uplink}, {"remote_id", l.RemoteID},
		{"subscriber_id", l.SubscriberID}, {"relay", l.Relay}, {"relay_id", l.RelayID}, {"link", l.Link}, {"source", l.Source}}
}
