package admin

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// bindingsPerMessage is how many bindings a message of a list has.
const bindingsPerMessage = 512

// chainOctetsPerMessage keeps a message with long relay chains below the 4 MiB that gRPC accepts.
const chainOctetsPerMessage = 1 << 20

// listStall is how long the client of a list may read nothing before the call ends: the list keeps a view, and with it memory.
const listStall = 30 * time.Second

// ListBindings streams all active bindings that match the request's filters. All bindings come from one view, so the list shows the state at
// one point in time.
func (s *Service) ListBindings(r *adminv1.ListBindingsRequest, stream grpc.ServerStreamingServer[adminv1.ListBindingsResponse]) error {
	view, err := s.view(stream.Context(), r.GetConsistent())
	if err != nil {
		return err
	}
	l := &lister{view: view, source: r.GetSource(), chains: r.GetRelayChains(), forServer: r.GetForServer(), now: s.servedTime(), stream: stream, batch: &adminv1.ListBindingsResponse{Index: view.Index()}}
	listed := make(chan error, 1)
	go func() { // a stalled Send returns only when the call ends, so the call must not wait for this goroutine
		defer view.Release()
		listed <- l.list(r, s.findRelay)
	}()
	return s.watch(&l.sendProgress, listed)
}

// sendProgress tracks the progress of a streaming call.
type sendProgress struct {
	sent    atomic.Uint64 // number of messages sent
	sending atomic.Bool   // whether a Send is in progress
}

// send sends one message of a streamed list or snapshot, and notes the progress.
func send[T any](p *sendProgress, stream grpc.ServerStreamingServer[T], message *T) error {
	p.sending.Store(true)
	err := stream.Send(message)
	p.sending.Store(false)
	p.sent.Add(1)
	return err
}

// watch waits until a streamed list or snapshot has ended. It ends the call of a client that reads nothing for too long.
func (s *Service) watch(p *sendProgress, ended <-chan error) error {
	tick := time.NewTicker(s.stall)
	defer tick.Stop()
	for sent := uint64(0); ; sent = p.sent.Load() {
		select {
		case err := <-ended:
			return err
		case <-tick.C:
			if p.sent.Load() == sent && p.sending.Load() {
				return status.Errorf(codes.DeadlineExceeded, "the client has read nothing for %v", s.stall)
			}
		}
	}
}

// view returns the state to list. If consistent is true, it includes every acknowledged change; otherwise it is this node's current state.
func (s *Service) view(ctx context.Context, consistent bool) (*store.View, error) {
	if !consistent {
		return s.node.ServedView(), nil
	}
	return s.node.StoreView(ctx)
}

// ethernet is the hardware type of a MAC address.
const ethernet = 1

// listQuery converts an operator's filters to a query. ok is false if no binding can match.
func listQuery(v *store.View, r *adminv1.ListBindingsRequest) (q binding.Query, ok bool, err error) {
	if r.GetLink() != "" {
		a, err := netip.ParseAddr(r.GetLink())
		if err != nil {
			return q, false, fmt.Errorf("%w: link: %w", cluster.ErrInvalid, err)
		}
		q.Links = v.SelectLinks(nil, a)
		if len(q.Links) == 0 {
			return q, false, nil
		}
	}
	subjects, relayID := 0, r.GetRelayId()
	if r.GetRelayByName() {
		relayID = nil
	}
	for _, x := range []struct {
		by    binding.By
		value []byte
	}{
		{binding.ByAddress, r.GetAddress()}, {binding.ByClientID, r.GetDuid()}, {binding.ByRelayID, relayID}, {binding.ByRemoteID, r.GetRemoteId()},
		{binding.ByMAC, binding.AppendDUID4(nil, ethernet, r.GetMac(), nil)},
	} {
		if len(x.value) > 0 {
			subjects++
			q.By, q.Value = x.by, x.value
		}
	}
	if subjects > 1 {
		return q, false, fmt.Errorf("%w: set only one of address, duid, relay_id, remote_id and mac", cluster.ErrInvalid)
	}
	if subjects == 0 && len(q.Links) > 0 {
		q.By = binding.ByLinkAddress
	}
	if q.By != binding.ByAddress {
		return q, true, nil
	}
	a, isAddr := netip.AddrFromSlice(r.GetAddress())
	if !isAddr {
		return q, false, fmt.Errorf("%w: address of %d octets, want 16 or 4", cluster.ErrInvalid, len(r.GetAddress()))
	}
	q.Key, _, ok = v.FindAddress(a)
	if !ok {
		q.Key, _, ok = v.FindDelegated(a)
	}
	return q, ok, nil
}

// lister streams the bindings of one call.
type lister struct {
	view   *store.View
	query  binding.Query
	source string
	relay  *RelayLeases // the leases of the relay that the request names; nil if it names no relay
	chains bool         // whether the response includes the relay chain of each binding
	octets int          // total size of the relay chains and options in the batch
	now    binding.Time
	stream grpc.ServerStreamingServer[adminv1.ListBindingsResponse]
	batch  *adminv1.ListBindingsResponse
	client binding.Client

	forServer bool
	sendProgress
}

// selectRelay limits the list to the leases behind the named relay. It then sends a first response without bindings, which confirms to the client that this
// node can select a relay by name.
func (l *lister) selectRelay(name string, find FindRelayLeases) (err error) {
	if find == nil {
		return status.Error(codes.Unimplemented, "this node knows no relays by name")
	}
	if l.relay, err = find(l.stream.Context(), l.view, name); err != nil {
		return err
	}
	return send(&l.sendProgress, l.stream, &adminv1.ListBindingsResponse{Index: l.view.Index(), RelayByName: true})
}

func (l *lister) list(r *adminv1.ListBindingsRequest, findRelay FindRelayLeases) error {
	if r.GetRelayByName() {
		if err := l.selectRelay(string(r.GetRelayId()), findRelay); err != nil {
			return err
		}
	}
	if l.forServer {
		if err := send(&l.sendProgress, l.stream, &adminv1.ListBindingsResponse{Index: l.view.Index(), NowMs: int64(l.now)}); err != nil {
			return err
		}
	}
	query, ok, err := listQuery(l.view, r)
	if err != nil || !ok {
		return err
	}
	families, ok := map[uint32][]binding.Family{0: {binding.IPv4, binding.IPv6}, 4: {binding.IPv4}, 6: {binding.IPv6}}[r.GetIpVersion()]
	if !ok {
		return fmt.Errorf("%w: ip_version %d, want 0, 4 or 6", cluster.ErrInvalid, r.GetIpVersion())
	}
	// If the relay is the only filter, read only the links on which the relay has leases.
	if l.relay != nil && query.By == binding.ByEverything {
		query.By, query.Links = binding.ByLinkAddress, l.relay.Links
	}
	l.query = query
	for _, l.query.Family = range families {
		if err := l.listFamily(); err != nil {
			return err
		}
	}
	return l.flush()
}

func (l *lister) listFamily() error {
	for cursor := l.view.Select(l.query); cursor.Next(&l.client); {
		if err := l.stream.Context().Err(); err != nil {
			return err
		}
		link := l.view.Representative(l.client.Link).String()
		for i := range l.client.Entries {
			if e := &l.client.Entries[i]; l.matches(e) {
				if err := l.add(e, link); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// matches reports whether an entry of a selected client is active and matches the operator's filters.
func (l *lister) matches(e *binding.Entry) bool {
	if e.State != binding.Active || binding.Remaining(e.Valid, e.LastTransaction, l.now) == 0 && !e.Overdue(l.now) {
		return false
	}
	if l.relay != nil && !l.relay.Has(l.client.Link, e) {
		return false
	}
	if l.source != "" && l.view.SourceName(e.Source) != l.source {
		return false
	}
	switch by, a := l.query.By, e.Prefix.Addr(); {
	case binding.FamilyOf(a) != l.query.Family: // an address or a MAC address selects in its own family
		return false
	case by == binding.ByAddress:
		return e.Prefix == l.query.Key.Prefix && (e.Kind == binding.PD) == l.query.Key.Delegated
	case a.Is4():
		lease := binding.ReadLease4(a, l.client.DUID, e.Options)
		return by == binding.ByMAC || bytes.Equal(lease.ID(by), l.query.Value)
	case by == binding.ByRelayID:
		return e.Chain.HasRelayID(l.query.Value)
	case by == binding.ByRemoteID:
		return e.Chain.HasRemoteID(l.query.Value)
	}
	return true
}

func (l *lister) add(e *binding.Entry, link string) error {
	b := &adminv1.Binding{
		Duid: append([]byte(nil), l.client.DUID...), Iaid: e.IAID, Link: link, Preferred: e.Preferred, Valid: e.Valid,
		LastTransactionMs: int64(e.LastTransaction), State: e.State.String(), Source: l.view.SourceName(e.Source), Temporary: e.Kind == binding.TA,
		RemainingValid: binding.Remaining(e.Valid, e.LastTransaction, l.now), Overdue: e.Overdue(l.now),
	}
	b.RemainingPreferred = min(binding.Remaining(e.Preferred, e.LastTransaction, l.now), b.RemainingValid)
	if e.Kind == binding.PD {
		b.Prefix = e.Prefix.String()
	} else {
		b.Address = e.Prefix.Addr().String()
	}
	b.Ipv4 = Lease4(l.client.DUID, e)
	if b.Ipv4 != nil {
		b.Duid = nil
	}
	l.batch.Bindings = append(l.batch.Bindings, b)
	if l.chains {
		b.RelayChain = bytes.Clone(e.Chain)
		l.octets += len(e.Chain)
	}
	if l.forServer {
		if b.Stamp = e.Stamp; b.Ipv4 == nil {
			b.Options = bytes.Clone(e.Options)
		}
		l.octets += len(e.Options)
	}
	if len(l.batch.Bindings) < bindingsPerMessage && l.octets < chainOctetsPerMessage {
		return nil
	}
	return l.flush()
}

// Lease4 returns a copy of the DHCPv4 client data in an entry, such as the hardware address and host name. It returns nil for an IPv6 entry.
func Lease4(duid []byte, e *binding.Entry) *adminv1.Lease4 {
	if !e.Prefix.Addr().Is4() {
		return nil
	}
	l := binding.ReadLease4(e.Prefix.Addr(), bytes.Clone(duid), bytes.Clone(e.Options))
	return &adminv1.Lease4{HardwareType: uint32(l.HardwareType), HardwareAddress: l.HardwareAddress, ClientId: l.ClientID, HostName: l.HostName,
		VendorClass: l.VendorClass, RelayAgentInfo: l.RelayAgentInfo}
}

func (l *lister) flush() error {
	if len(l.batch.Bindings) == 0 {
		return nil
	}
	err := send(&l.sendProgress, l.stream, l.batch)
	l.batch, l.octets = &adminv1.ListBindingsResponse{Index: l.view.Index()}, 0
	return err
}
