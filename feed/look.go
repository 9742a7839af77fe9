package feed

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Looker is a Source that can prove that it has sent all leases of its server. The cluster needs this proof to answer "no lease" in DHCPv4,
// and to end a lease by the clock.
//
// If a Source has no method Look, the agent assumes that the source has flushed all leases of its server, unless Condition.Away is set. That is right only
// for a source that flushes each lease before the client gets it.
type Looker interface {
	Source
	// Look checks the server for changes. It returns after all changes that it has found were passed to the Sink of Run, and flushed. DHCPv4 queries
	// wait for Look, so it should take only milliseconds. A source that needs longer to find all changes returns the time of its last complete look
	// instead. Such a source may also look up just the keys that the request names.
	//
	// Look runs concurrently with Run, and two calls never overlap. Look is first called after the first resync has been acknowledged, or after a call
	// of Sink.WithoutResync.
	Look(ctx context.Context, request *ingestv1.Look) Proof
}

// Proof is the result of a look at a DHCP server. The zero value proves nothing.
type Proof struct {
	// Began is when the newest complete look began, from time.Now. Every lease that the server had then was sent, except those of LeftOut.
	Began time.Time
	// Checked has the keys of the request that this call has looked up at the server one by one. The leases that it found were sent.
	Checked *ingestv1.Keys
	// Partner says whether the server has the leases of the other servers of its source.
	Partner ingestv1.Partner
	// ByUpdates means, with PARTNER_SHARED, that the server has its partner's leases only by the updates of a working pair, which may come late.
	ByUpdates bool
	// Contact is, with ByUpdates, the newest time at which the server is known to have heard all its partners in a working pair; zero if there
	// is none. With PARTNER_APART, it is when the server was seen to lose contact; zero if that is not known.
	Contact time.Time
	// InContact means, with PARTNER_APART, that the pair works. The source only cannot show that the partner sends its leases.
	InContact bool
	// PartnerDown means, with PARTNER_SHARED and without ByUpdates, that an operator has told the server that its partners are down.
	PartnerDown bool
	// Database identifies, with PARTNER_SHARED, the database that was read; 0: none. A proof counts for another agent only if both have the same.
	Database uint64
	// LeftOut has the addresses and prefixes that the proof does not cover. Their leases could not be read, or the server may have renewed them
	// without storing the renewal. The zero prefix stands for a lease whose address is unknown.
	LeftOut []netip.Prefix
	// Unwritten means that the server runs without writing its lease file, and so will lose leases when it stops. The cluster remembers this state,
	// because the agent may stop before the server does.
	Unwritten bool
}

// Look calls the method Look of the source. If the source is not a Looker, Look returns a proof for the current time, or the zero Proof while
// Condition.Away is set. A wrapper around a Source uses it for its own method Look.
func Look(ctx context.Context, source Source, request *ingestv1.Look) Proof {
	if l, ok := source.(Looker); ok {
		return l.Look(ctx, request)
	}
	now := time.Now()
	if r, ok := source.(Reporter); ok && r.Condition().Away {
		return Proof{}
	}
	return Proof{Began: now}
}

// WithoutResync lets looks begin without a resync.
func (s *sink) WithoutResync() { s.onNoResync() }

// answerLooks answers the node's requests for a look, until ctx ends. The sending goroutine takes the answers from s.looked. The error
// wraps errTimeJumped.
func (s *session) answerLooks(ctx context.Context) error {
	for {
		select {
		case request := <-s.looks:
			if a := s.agent; a.timeJump == nil {
				a.timeJump = s.checkClusterTime(request)
			}
			if s.agent.timeJump != nil {
				return s.deliverBeforeResync(ctx)
			}
			select {
			case s.looked <- s.look(ctx, request):
				signal(s.window.ready)
			case <-ctx.Done():
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// look asks the source to check its server for new leases. It waits until the cluster has acknowledged these leases, and returns the answer for the node.
func (s *session) look(ctx context.Context, request *ingestv1.Look) *ingestv1.Looked {
	a, asked := s.agent, time.Now()
	if request.GetStopHolding() && s.window.allowHolding(false) {
		select {
		case <-s.window.receipt():
		case <-ctx.Done():
		}
	}
	if !a.status.hasResynced() {
		return &ingestv1.Looked{}
	}
	refused := a.leftOut.Prefixes(a.now()) // a newer change takes a lease off the list before the cluster has accepted it
	p := Look(ctx, a.source, request)
	receipt, holds := s.window.receiptForLook(request)
	select {
	case <-receipt:
	case <-ctx.Done():
		return &ingestv1.Looked{}
	}
	if !a.status.hasResynced() { // the source has failed meanwhile
		return &ingestv1.Looked{}
	}
	out := &ingestv1.Looked{Checked: p.Checked, Partner: p.Partner, ByUpdates: p.ByUpdates, PartnerDown: p.PartnerDown, Database: p.Database, Holds: holds,
		Unwritten: p.Unwritten, InContact: p.InContact}
	if !p.Began.IsZero() {
		out.AgeMs = new(milliseconds(asked.Sub(p.Began) + time.Millisecond - 1)) // rounded up: 0 means that the look began after the request
	}
	if !p.Contact.IsZero() {
		out.ContactAgeMs = new(milliseconds(asked.Sub(p.Contact)))
	}
	for _, prefix := range proof.Summarize(slices.Concat(p.LeftOut, refused, a.leftOut.Prefixes(a.now())), a.family.ipv4()) {
		out.LeftOut = append(out.LeftOut, prefix.String())
	}
	return out
}

// leaveOut records that the cluster lacks the lease of a refused change.
func (a *Agent) leaveOut(c *ingestv1.Change) {
	valid := max(c.GetUpsert().GetValid(), c.GetUpsert4().GetValid())
	age := time.Duration(c.GetUpsert().GetAgeMs()+c.GetUpsert4().GetAgeMs()) * time.Millisecond
	switch valid {
	case 0: // no lease, or one that has ended
	case binding.Infinity:
		a.leftOut.Add(prefixOf(c), time.Time{})
	default:
		a.leftOut.Add(prefixOf(c), a.now().Add(time.Duration(valid)*time.Second-max(age, 0)))
	}
}

// prefixOf returns the address or prefix that the change c is about. It returns the zero prefix if c is neither a lease nor the end of a lease.
func prefixOf(c *ingestv1.Change) netip.Prefix {
	var six interface {
		GetKind() ingestv1.Kind
		GetAddress() []byte
		GetPrefixLength() uint32
	}
	switch c := c.GetChange().(type) {
	case *ingestv1.Change_Upsert:
		six = c.Upsert
	case *ingestv1.Change_End:
		six = c.End
	case *ingestv1.Change_Upsert4:
		return hostPrefix(c.Upsert4.GetAddress())
	case *ingestv1.Change_End4:
		return hostPrefix(c.End4.GetAddress())
	default:
		return netip.Prefix{}
	}
	p := hostPrefix(six.GetAddress())
	if six.GetKind() == ingestv1.Kind_KIND_PD {
		return netip.PrefixFrom(p.Addr(), int(min(six.GetPrefixLength(), 128)))
	}
	return p
}

func hostPrefix(address []byte) netip.Prefix {
	a, _ := netip.AddrFromSlice(address)
	return netip.PrefixFrom(a, a.BitLen())
}
