package leasequery4

import (
	"context"
	"math"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// proofWait is how long an answer waits for a slow agent.
const proofWait = 2 * time.Second

// Answer is the answer to one query over TCP (RFC 6926 8.2), made message by message: the leases, in the answer for all also the free
// addresses of the pools, and DHCPLEASEQUERYDONE. Its memory does not grow with either. Only one goroutine at a time may use it.
//
// Its view decides which addresses it is about, so that each comes once. But a requestor may read for minutes. So before a late message says
// that an address is free, or leaves out a lease that has run out meanwhile, the newest state is read.
type Answer struct {
	engine *leasequery.Engine
	query  query
	span   span
	server netip.Addr // until the first message has it
	sight  sight
	view   proof.View   // nil if the query is refused
	alone  partial.View // the view, if the node is cut off; else nil
	proof  *proof.Set
	began  binding.Time // the answer treats a lease as valid if the lease was valid at this time
	now    binding.Time // the times in the messages are relative to this time
	late   bool         // whether the view is older than leaseview.FreshFor
	newest proof.View   // the node's newest state, which takeNewest fetches; it is held only during one call of Run or Next

	walk   leaseview.Walk // over the leases
	entry  int            // the next one of walk.Client
	walked bool
	lookup leaseview.Walk // for single addresses
	pools  []binding.Pool // that are left
	free   netip.Addr     // the last address of pools[0] that was looked at

	status  Refusal // of DHCPLEASEQUERYDONE
	doubt   Refusal // why the answer cannot end with success, although it goes on
	claimed bool    // whether a lease was left out that has run out, and that another server still has
	leases  uint64
	ended   bool
}

// Begin takes a DHCPBULKLEASEQUERY and returns its answer, which the caller must close. The error is the context's.
func Begin(ctx context.Context, e *leasequery.Engine, r Request) (*Answer, error) {
	a := &Answer{engine: e, server: r.Server}
	if a.status = a.query.parseTCP(r.Message); a.status.Reason == "" {
		a.span, a.status = parseSpan(&r.Message.Options)
	}
	if a.status.Reason == "" {
		a.status = a.query.obey(r.Requestor)
	}
	if a.status.Reason != "" {
		return a, nil
	}
	view, alone, evidence, err := a.provenView(ctx)
	if err != nil {
		a.status = notFresh()
		return a, context.Cause(ctx)
	}
	a.view, a.proof, a.began = view, evidence.set, evidence.at
	a.alone, a.now, a.sight = alone, partial.Now(e.State(), alone), sight{to: r.Requestor.Restricted, view: a.view}
	if alone != nil {
		a.began = a.now
	} else if a.query.shown.has(dhcpv4.OptionBaseTime) { // a requestor asks for later changes with this time: it must not be after the view's
		a.now = view.Clock()
	}
	if a.query.kind == leasequery.QueryForAll && alone == nil { // list free addresses only if the node is not cut off; a node that is cut off cannot know them
		a.pools = a.view.AppendPools(nil)
	}
	a.walk.Begin(a.view, a.query.selection)
	return a, nil
}

// provenView asks the agents to check their servers, and then returns a view that includes everything they have found. The second result is the same view if
// the node is cut off, and nil otherwise (see partial.BestView).
func (a *Answer) provenView(ctx context.Context) (proof.View, partial.View, evidence, error) {
	view, alone, err := partial.BestView(ctx, a.engine.State(), partial.StreamPatience)
	if err != nil || alone != nil {
		return view, alone, evidence{at: a.engine.State().Now()}, err
	}
	view.Release()
	asking, cancel := context.WithTimeout(ctx, 2*proofWait)
	defer cancel()
	// The error can be ignored: if there is no proof, the answer ends with QueryTerminated.
	e, _ := gather(asking, a.engine, []proof.Key{a.query.ownKey()}, proofWait)
	view, alone, err = partial.BestView(ctx, a.engine.State(), partial.StreamPatience)
	return view, alone, e, err
}

// lastDoubt returns why an answer that has sent all its leases cannot end with success, which means that there are no more (RFC 6926 8.2).
func (a *Answer) lastDoubt() Refusal {
	switch {
	case a.alone != nil:
		return Refusal{ReasonInDoubt, dhcpv6.StatusQueryTerminated, a.alone.Reason()}
	case a.doubt.Reason != "":
		return a.doubt
	case a.claimed && a.leases == 0:
		return inDoubt(doubtSource)
	}
	// A lease may have ended at one server of a pair, but not yet at the other. Such a lease puts only an empty answer in doubt. With a stricter rule, a large
	// relay would never get a complete answer, because some release is always on its way between the servers.
	lacks := func(duid []byte, e *binding.Entry) bool {
		return (e.State == binding.Active || a.leases == 0) && a.query.matches(duid, e)
	}
	return refusalOf(a.view.JudgeClients(a.proof, a.query.key(), lacks, a.began))
}

// ReadClock makes the next messages count from the present time, unless they have a base-time.
func (a *Answer) ReadClock() {
	now := partial.Now(a.engine.State(), a.alone)
	if a.late = now > a.began+leaseview.FreshFor; !a.query.shown.has(dhcpv4.OptionBaseTime) {
		a.now = now
	}
}

// Run appends messages, as frames, until dst has stop octets, and returns how many. Where it ends before that, Next has the last one.
func (a *Answer) Run(dst []byte, stop int) (_ []byte, messages int) {
	defer a.releaseNewest()
	for ; len(dst) < stop; messages++ {
		out, mark := dhcpv4.OpenFrame(dst)
		if out = a.appendAddress(out); len(out) == mark {
			break
		}
		dst = dhcpv4.CloseFrame(out, mark)
	}
	return dst, messages
}

// Next appends one message, without a frame, and reports whether another follows. The error is leasequery.ErrClosed.
func (a *Answer) Next(dst []byte) (out []byte, more bool, err error) {
	defer a.releaseNewest()
	if out = a.appendAddress(dst); len(out) > len(dst) {
		return out, true, nil
	}
	if a.status.Reason == "" && a.view != nil {
		a.status = a.lastDoubt()
	}
	out, err = a.done(dst)
	return out, false, err
}

// Abort appends the message that ends the answer early with a status.
func (a *Answer) Abort(dst []byte, s dhcpv6.Status, text string) ([]byte, error) {
	a.status = Refusal{Status: s, Text: text}
	return a.done(dst)
}

func (a *Answer) done(dst []byte) ([]byte, error) {
	if a.ended {
		return dst, leasequery.ErrClosed
	}
	a.ended = true
	dst = begin(dst, &a.query.header, dhcpv4.MessageLeasequeryDone, a.server)
	if a.view != nil { // even an empty answer has a base time, which the requestor uses as the start of its next query
		dst = a.query.appendSeconds(dst, dhcpv4.OptionBaseTime, uint32(a.now.Seconds()))
	}
	return endWith(dst, a.status.Status, a.status.Text), nil
}

// Refuse appends the one message that refuses a DHCPBULKLEASEQUERY.
func Refuse(dst []byte, r Request, s dhcpv6.Status, text string) []byte {
	h := dhcpv4.Header{Op: dhcpv4.BootReply, TransactionID: r.Message.TransactionID, Flags: r.Message.Flags, RelayAddress: r.Message.RelayAddress}
	return endWith(begin(dst, &h, dhcpv4.MessageLeasequeryDone, r.Server), s, text)
}

// endWith ends a DHCPLEASEQUERYDONE, with DHCPv4's status of the same name.
func endWith(dst []byte, s dhcpv6.Status, text string) []byte {
	status := dhcpv4.StatusUnspecFail
	switch s {
	case dhcpv6.StatusSuccess:
		return dhcpv4.AppendEnd(dst)
	case dhcpv6.StatusQueryTerminated:
		status = dhcpv4.StatusQueryTerminated
	case dhcpv6.StatusMalformedQuery:
		status = dhcpv4.StatusMalformedQuery
	case dhcpv6.StatusNotAllowed:
		status = dhcpv4.StatusNotAllowed
	}
	return dhcpv4.AppendEnd(dhcpv4.AppendStatus(dst, status, text))
}

// passedAtOnce is after how many addresses without a message the time is read again: a query for a span of time may pass a whole pool.
const passedAtOnce = 4096

// appendAddress appends the message about the next address; nothing if none is left, or the answer cannot go on.
func (a *Answer) appendAddress(dst []byte) []byte {
	for start, passed := len(dst), 0; len(dst) == start && !a.ended && a.status.Reason == ""; passed++ {
		if passed%passedAtOnce == passedAtOnce-1 {
			a.ReadClock()
			a.releaseNewest()
		}
		if e := a.nextLease(); e != nil {
			dst = a.appendLease(dst, e)
		} else if a.nextPooled() {
			dst = a.appendFree(dst, a.free)
		} else {
			break
		}
	}
	return dst
}

// nextLease returns the next lease of the view that the answer is about, which is an entry of a.walk.Client; nil after the last.
func (a *Answer) nextLease() *binding.Entry {
	for c := &a.walk.Client; !a.walked; {
		for a.entry < len(c.Entries) {
			e := &c.Entries[a.entry]
			a.entry++
			matches := len(c.Entries) == 1 || a.query.matches(c.DUID, e) // the cursor has compared a client's only entry
			if matches && inForce(e, a.began) && a.span.has(e) && a.sight.sees(c.Link, e) {
				return e
			}
			a.claimed = a.claimed || matches && a.began < e.OtherExpiry && !inForce(e, a.began)
		}
		switch {
		case a.walk.Next():
			a.entry = 0
		case a.leases == 0 && a.query.widen():
			a.walk.Begin(a.view, a.query.selection)
			a.entry, c.Entries = 0, c.Entries[:0]
		default:
			a.walked = true
		}
	}
	return nil
}

// appendLease appends the message about a lease of the view. If it has run out since, the newest state decides.
func (a *Answer) appendLease(dst []byte, e *binding.Entry) []byte {
	c := &a.walk.Client
	if !inForce(e, a.now) && a.alone == nil {
		address, last := e.Prefix.Addr(), e.LastTransaction
		if !a.takeNewest() {
			return dst
		}
		if e, c = findHolder(&a.lookup, a.newest, address, a.now), &a.lookup.Client; e == nil {
			e = a.overdue(address)
		}
		if e == nil && a.query.kind == leasequery.QueryForAll {
			return a.appendUnassigned(dst, address, freed{state: dhcpv4.StateExpired, since: a.now, last: last})
		}
		if there := (sight{to: a.sight.to, view: a.newest}); e == nil || !a.query.matches(c.DUID, e) || !there.sees(c.Link, e) {
			return dst
		}
	}
	var lease active
	lease.read(c.DUID, e, a.now)
	lease.left = max(lease.left, 1) // see overdue
	if a.query.ambiguous(a.view, &lease.lease) {
		a.doubt = inDoubt(doubtVPN)
		return dst
	}
	a.leases++
	dst, a.server = lease.begin(dst, &a.query, a.server), netip.Addr{}
	return lease.end(a.appendState(dst, dhcpv4.StateActive, e.LastTransaction), &a.query, math.MaxInt)
}

// overdue returns the overdue lease of an address in the newest state, which is an entry of a.lookup.Client; nil if there is none. The lease was
// in force when the agents looked, so the answer's proof does not show that it has ended. It is sent with one second left.
func (a *Answer) overdue(address netip.Addr) *binding.Entry {
	for a.lookup.Begin(a.newest, byAddress(address)); a.lookup.Next(); {
		for i := range a.lookup.Client.Entries {
			if e := &a.lookup.Client.Entries[i]; e.Prefix.Addr() == address && e.Overdue(a.now) {
				return e
			}
		}
	}
	return nil
}

// appendState appends the options of RFC 6926 8.3 that were asked for. The store does not know since when a client has its lease: for
// that state, since is its last transaction.
func (a *Answer) appendState(dst []byte, state dhcpv4.State, since binding.Time) []byte {
	dst = a.query.appendSeconds(dst, dhcpv4.OptionBaseTime, uint32(a.now.Seconds()))
	dst = a.query.appendSeconds(dst, dhcpv4.OptionStartOfState, leaseview.SecondsSince(since, a.now))
	return a.query.appendOption(dst, dhcpv4.OptionState, []byte{byte(state)}, math.MaxInt)
}

// takeNewest makes a.newest the newest state. If this node is cut off from the cluster, it ends the answer, which would look complete.
func (a *Answer) takeNewest() bool {
	if a.newest != nil {
		return true
	}
	view, ok := a.engine.Newest()
	if ok {
		a.newest = view
	} else {
		a.status = notFresh()
	}
	return ok
}

func (a *Answer) releaseNewest() {
	if a.newest != nil {
		a.lookup.Forget()
		a.newest.Release()
		a.newest = nil
	}
}

// Failed reports that the server could not answer: the connection then ends after the status (RFC 6926 8.5).
func (a *Answer) Failed() bool { return a.status.Reason == leasequery.DiscardNotFresh }

// Partial reports whether the answer comes from a node that is cut off.
func (a *Answer) Partial() bool { return a.alone != nil }

// Pinned is how many octets of old state are in memory only because of this answer's view.
func (a *Answer) Pinned() int64 { return leaseview.Pinned(a.view) }

// Kept is how many octets of old state are in memory because of the views of this answer and of newer ones.
func (a *Answer) Kept() int64 { return leaseview.Kept(a.view) }

// Result returns what the answer has said so far. It may be called after Close.
func (a *Answer) Result() leasequery.Result {
	return leasequery.Result{
		Type: a.query.kind, Status: a.status.Status, Text: a.status.Text, Bindings: a.leases, RelayData: a.query.shown.has(dhcpv4.OptionRelayAgentInfo),
	}
}

// Close releases the view. A second call does nothing.
func (a *Answer) Close() {
	if a.view != nil {
		a.view.Release()
	}
	a.ended, a.sight = true, sight{}
	a.view, a.alone = nil, nil
	a.walk, a.lookup = leaseview.Walk{}, leaseview.Walk{}
}
