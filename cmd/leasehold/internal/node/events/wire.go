package events

import (
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func toWire(e *leaseevent.Event) *adminv1.LeaseEvent {
	out := &adminv1.LeaseEvent{Kind: adminv1.LeaseEvent_Kind(e.Kind), Position: e.Position.String(), TimeMs: int64(e.Clock), Reason: e.Reason}
	a := e.Prefix.Addr()
	if e.Kind == leaseevent.Proof {
		out.Proof = &adminv1.SourceProof{Source: e.Source, CompleteMs: int64(e.Time), SeenMs: int64(e.Seen), IpVersion: clientinfo.IPVersion(a)}
		for _, p := range e.LeftOut {
			out.Proof.LeftOut = append(out.Proof.LeftOut, p.String())
		}
		return out
	}
	if out.SeenMs, out.UntilMs = int64(e.Seen), int64(e.Until); !a.IsValid() {
		out.Proof = &adminv1.SourceProof{Source: e.Source}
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
		l.Mac, l.HostName = clientinfo.Identify(e.DUID, e.Chain, e.Options)
	}
	out.Lease, out.LastTransactionMs = l, int64(e.Time)
	return out
}
