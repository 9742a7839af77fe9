package ingest

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// maxKeys is how many keys one Look carries. Further queries need a look at all leases.
const maxKeys = 256

const (
	// slowLook is half of the time that a query over UDP waits by default: it may wait for the outstanding look, and then for its own.
	slowLook = 200 * time.Millisecond
	// slowLooksShown is after how many slow looks in a row operators see the problem SlowLooks.
	slowLooksShown = 3
)

// looks is the state of a session's requests for a look. One is outstanding at a time. The requests that come meanwhile share the next one,
// because the outstanding look may have begun before them.
type looks struct {
	takes bool          // whether the feeder answers a Look
	due   chan struct{} // capacity 1: signalled when next can be sent

	stopHolding atomic.Bool // whether the feeder may no longer hold back renewals

	mu     sync.Mutex
	next   *round       // not sent yet; nil if nobody waits
	sent   *round       // not answered yet; nil if there is none
	newest proof.Record // the newest proof, without the source and the agent; Complete is 0 before the first
	whole  bool         // whether the next look must prove the whole server complete, and not only some keys
	slow   int          // how many of the last looks in a row took longer than slowLook

	answeredAt  time.Time // when the newest answer came
	provedAt    time.Time // when the newest answer with a proof came
	unwrittenAt time.Time // when the leader sent the newest Look whose answer said that the server does not write its lease file; a later proof resets this to zero
}

// round is one Look and its answer.
type round struct {
	keys   []proof.Key
	all    bool
	sentAt time.Time
	clock  binding.Time // cluster time when it was sent: the agent's look begins later, so no clock of the agent matters

	done   chan struct{} // closed when looked is set
	looked *ingestv1.Looked
}

// ask returns the round that will answer a request for the keys. It returns nil if the agent has not answered for longer than patience: a
// frozen agent must delay only the first request. Without keys, it asks up to when the whole server is complete.
func (k *looks) ask(keys []proof.Key, patience time.Duration) *round {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.whole = k.whole || len(keys) == 0
	if k.sent != nil && time.Since(k.sent.sentAt) > patience {
		return nil
	}
	if k.next == nil {
		k.next = &round{done: make(chan struct{})}
	}
	for _, key := range keys {
		if key.Kind == proof.Other || len(k.next.keys) == maxKeys {
			k.next.all = true
		} else {
			k.next.keys = append(k.next.keys, key)
		}
	}
	k.signal()
	return k.next
}

// signal wakes the sender if a round can be sent. The caller holds mu.
func (k *looks) signal() {
	if k.next != nil && k.sent == nil {
		select {
		case k.due <- struct{}{}:
		default:
		}
	}
}

// sendLook sends the waiting request for a look, if there is one and the previous one was answered.
func (l *localSession) sendLook() error {
	k := &l.looks
	k.mu.Lock()
	r := k.next
	if r == nil || k.sent != nil {
		k.mu.Unlock()
		return nil
	}
	r.sentAt, r.clock = time.Now(), l.service.node.Now()
	look := &ingestv1.Look{Keys: keysToWire(r.keys), All: r.all, OnlyKeys: !r.all && !k.whole, StopHolding: k.stopHolding.Load(),
		ClusterTimeMs: uint64(l.service.node.LeaderTime())}
	k.next, k.sent, k.whole = nil, r, false
	k.mu.Unlock()
	return l.stream.Send(&ingestv1.FeedResponse{Response: &ingestv1.FeedResponse_Look{Look: look}})
}

// takeLooked records the agent's answer, and gives it to the requests that wait.
func (l *localSession) takeLooked(in *ingestv1.Looked, sinceHello time.Duration) error {
	k := &l.looks
	k.mu.Lock()
	defer k.mu.Unlock()
	r := k.sent
	if r == nil {
		return status.Error(codes.InvalidArgument, "a Looked must answer a Look")
	}
	l.transit.noteAnswer(sinceHello, r.sentAt)
	look := lookFromWire(in, l.ipv4.Load())
	if k.answeredAt = time.Now(); in.AgeMs != nil {
		k.provedAt = k.answeredAt
	}
	switch age := time.Duration(min(in.GetAgeMs(), maxAge)) * time.Millisecond; {
	case in.GetUnwritten():
		k.unwrittenAt = r.sentAt
	// Only a proof for a time after unwrittenAt shows that the server writes its lease file again.
	case in.AgeMs != nil && r.sentAt.Add(-age).After(k.unwrittenAt):
		k.unwrittenAt = time.Time{}
	}
	if age := in.GetAgeMs(); in.AgeMs != nil && age < uint64(r.clock) && !in.GetHolds() {
		k.newest = proof.Record{Complete: max(k.newest.Complete, r.clock-binding.Time(age)), Partner: look.Partner, Polls: age > 0, LeftOut: look.LeftOut,
			Database: look.Database, InContact: look.Partner == proof.Apart && in.GetInContact()}
		isPaired := look.Partner == proof.Updated || look.Partner == proof.Apart
		if heard := max(age, in.GetContactAgeMs()); in.ContactAgeMs != nil && isPaired && heard < uint64(r.clock) {
			k.newest.Contact = r.clock - binding.Time(heard)
		}
	} else if k.newest.Database != 0 && look.Database != 0 { // it proves nothing, but says who may prove for it
		k.newest.Database = look.Database
	}
	r.looked = &ingestv1.Looked{AgeMs: in.AgeMs, Checked: keysToWire(look.Checked), Partner: in.GetPartner(), ByUpdates: in.GetByUpdates(),
		PartnerDown: in.GetPartnerDown(), Database: look.Database}
	for _, p := range look.LeftOut {
		r.looked.LeftOut = append(r.looked.LeftOut, p.String())
	}
	if k.slow++; time.Since(r.sentAt) <= slowLook {
		k.slow = 0
	}
	close(r.done)
	k.sent = nil
	k.signal()
	return nil
}

// proven returns the session's newest proof.
func (k *looks) proven() proof.Record {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.newest
}

// tooSlow reports whether the agent answers, but too late for the queries that wait.
func (k *looks) tooSlow() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.slow >= slowLooksShown
}

// lookFromWire converts an agent's answer. What it cannot read counts against the proof.
func lookFromWire(in *ingestv1.Looked, ipv4 bool) proof.Look {
	out := proof.Look{Fresh: in != nil && in.AgeMs != nil && in.GetAgeMs() == 0, Partner: proof.Apart}
	switch in.GetPartner() {
	case ingestv1.Partner_PARTNER_NONE:
		out.Partner = proof.None
	case ingestv1.Partner_PARTNER_SHARED:
		switch {
		case in.GetByUpdates():
			out.Partner = proof.Updated
		case in.GetPartnerDown():
			out.Partner = proof.Down
		default:
			out.Partner, out.Database = proof.Shared, in.GetDatabase()
		}
	}
	checked := keysFromWire(in.GetChecked())
	out.Checked = checked[:min(len(checked), maxKeys)]
	for _, text := range in.GetLeftOut() {
		p, _ := netip.ParsePrefix(text) // the zero prefix stands for all addresses
		out.LeftOut = append(out.LeftOut, p)
	}
	out.LeftOut = slices.Clip(proof.Summarize(out.LeftOut, ipv4))
	return out
}

func keysToWire(keys []proof.Key) *ingestv1.Keys {
	if len(keys) == 0 {
		return nil
	}
	out := new(ingestv1.Keys)
	for _, k := range keys {
		switch k.Kind {
		case proof.Address:
			out.Addresses = append(out.Addresses, k.Value)
		case proof.HardwareAddress:
			out.HardwareAddresses = append(out.HardwareAddresses, k.Value)
		case proof.ClientID:
			out.ClientIds = append(out.ClientIds, k.Value)
		}
	}
	return out
}

// keysFromWire leaves out keys that no query can have.
func keysFromWire(in *ingestv1.Keys) (keys []proof.Key) {
	add := func(kind proof.KeyKind, values [][]byte, least, most int) {
		for _, v := range values {
			if least <= len(v) && len(v) <= most {
				keys = append(keys, proof.Key{Kind: kind, Value: v})
			}
		}
	}
	add(proof.HardwareAddress, in.GetHardwareAddresses(), 1, binding.MaxHardwareAddress) // first: a scan of addresses must not crowd them out
	add(proof.ClientID, in.GetClientIds(), 1, binding.MaxOption4)
	add(proof.Address, in.GetAddresses(), 4, 4)
	return keys
}
