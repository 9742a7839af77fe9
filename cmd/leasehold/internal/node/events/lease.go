package events

import (
	"net/netip"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/search"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func toWire(e *leaseevent.Event) *adminv1.LeaseEvent {
	out := &adminv1.LeaseEvent{Kind: adminv1.LeaseEvent_Kind(e.Kind), Position: e.Position.String(), TimeMs: int64(e.Clock), Reason: e.Reason}
	a := e.Prefix.Addr()
	if e.Kind == leaseevent.Proof {
		out.Proof = &adminv1.SourceProof{Source: e.Source, CompleteMs: int64(e.Time), IpVersion: IPVersion(a)}
		for _, p := range e.LeftOut {
			out.Proof.LeftOut = append(out.Proof.LeftOut, p.String())
		}
		return out
	}
	if expiry, ends := binding.Expiry(e.Valid, e.Time); ends {
		out.ExpiresMs = int64(expiry)
	}
	line := leaseevent.LineOf(a.Is4(), e.Chain, e.Options)
	l := &adminv1.EventLease{Address: a.String(), Source: e.Source, RelayId: line.RelayID, Port: line.Port, Uplink: line.Uplink, RemoteId: line.RemoteID, SubscriberId: line.SubscriberID}
	if e.Delegated {
		l.Address = e.Prefix.String()
	}
	if e.Link.IsValid() {
		l.Link = e.Link.String()
	}
	if line.Relay.IsValid() {
		l.Relay = line.Relay.String()
	}
	if a.Is4() {
		four := binding.ReadLease4(a, e.DUID, e.Options)
		if l.Mac, l.HostName = four.HardwareAddress, four.HostName; len(l.GetMac()) == 0 {
			l.Client = four.ClientID
		}
	} else {
		l.Client = e.DUID
		l.Mac, l.HostName = search.Identify(e.DUID, e.Chain, e.Options)
	}
	out.Lease, out.LastTransactionMs = l, int64(e.Time)
	return out
}

// IPVersion returns 4 or 6; 0 for the zero address.
func IPVersion(a netip.Addr) uint32 { return map[int]uint32{32: 4, 128: 6}[a.BitLen()] }

// Lease says who holds what, and where, as commands print it. An id that is no printable text is in hex, behind 0x.
type Lease struct {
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

// LeaseOf returns a lease as commands print it.
func LeaseOf(l *adminv1.EventLease) Lease {
	out := Lease{Address: l.GetAddress(), DUID: binding.FormatDUID(l.GetClient()), MAC: binding.FormatDUID(l.GetMac()), HostName: search.Printable(l.GetHostName()),
		Source: l.GetSource(), Link: l.GetLink(), Relay: l.GetRelay(), RelayID: search.Printable(l.GetRelayId()), Port: search.Printable(l.GetPort()),
		Uplink: search.Printable(l.GetUplink()), RemoteID: search.Printable(l.GetRemoteId()), SubscriberID: search.Printable(l.GetSubscriberId())}
	if strings.Contains(out.Address, "/") {
		out.Address, out.Prefix = "", out.Address
	} else if !strings.Contains(out.Address, ":") {
		out.DUID, out.ClientID = "", out.DUID
	}
	return out
}

// Fields returns the names and values of all fields but the address and the prefix, also of the empty ones.
func (l *Lease) Fields() [][2]string {
	return [][2]string{{"duid", l.DUID}, {"mac", l.MAC}, {"client_id", l.ClientID}, {"host_name", l.HostName}, {"port", l.Port}, {"uplink", l.Uplink}, {"remote_id", l.RemoteID},
		{"subscriber_id", l.SubscriberID}, {"relay", l.Relay}, {"relay_id", l.RelayID}, {"link", l.Link}, {"source", l.Source}}
}
