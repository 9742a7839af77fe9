package store

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// maxEarly is the longest time for which the end of a binding is kept because it came before the binding's expiry.
const maxEarly = binding.Time(24 * time.Hour / time.Millisecond)

// end applies a source's report that a client no longer has a binding.
func (s *Store) end(src *source, c *binding.Change) outcome {
	b := &c.Binding
	a := addressOf(b.Key())
	reported := entry{kind: b.Kind, octets: a.octets, bits: a.bits, source: src.number, gen: src.speaks}
	s.settled(&reported)
	k, ok := s.known(&a)
	if !ok || k.entry.ended() {
		return ignored
	}
	if len(b.DUID) > 0 && (string(b.DUID) != string(k.duid) || b.IAID != k.entry.iaid) {
		return ignored
	}
	if len(b.DUID) == 0 && s.proves && k.entry.ipv4() && k.entry.source != src.number { // it may mean a lease that has lost against this one
		return ignored
	}
	at := clamp48(b.LastTransaction)
	expiry := s.silent && c.Reason == binding.Expired
	// A server that has got the lease by withdrawClaim may know only an older transaction.
	inherited := s.pairs && k.entry.replaced && !expiry && k.entry.source == src.number && k.entry.gen == src.speaks
	if !inherited && !s.wins(binding.News{Event: binding.End, Expiry: expiry}, src, &k.entry, at, false) {
		s.noteLoser(&k, &reported, false)
		return ignored
	}
	if c.Reason == binding.Deleted && s.withdrawClaim(move{k.place, k.duid, k.entry.order()}, &k.entry, &reported) {
		return ignored
	}
	if expiry {
		s.finish(k.place, k.duid, &k.entry, c.Reason)
	} else {
		s.finishBy(src.number, k.place, k.duid, &k.entry, c.Reason, at)
	}
	s.keepClaims(k.duid, &k.entry, &reported)
	s.follow(k.duid, &k.entry)
	return changed
}

// KeepLastTransaction enables the rule of format level 3. The rule concerns bindings that end without a report from a source, for example
// by expiry. Such a binding keeps the time of the client's last transaction. Without the rule, that time is replaced by the time at which
// the binding ended.
//
// Deprecated: use SetLevel(3), which also switches on the rules of the levels below.
func (s *Store) KeepLastTransaction() { s.keepLast = true }

// ReviveSwept enables the rule of format level 4: any source may report a swept lease again, and the lease becomes active. Without this
// rule, a report from another source is ignored if the report is older than the sweep.
//
// Deprecated: use SetLevel(4), which also switches on the rules of the levels below.
func (s *Store) ReviveSwept() { s.revive = true }

// TakeExpiryForSilence enables the rules of format level 5. An expiry does not count as a transaction of the client, even if a source
// reports the expiry. A reported expiry ends a lease only if the reporting source owns the lease. Reports of other sources are compared
// with the client's last transaction, not with the time of the expiry. Also, a binding is not moved to another link if a sweep is about to
// end the binding: the sweep may already have finished that link, and would miss the binding.
//
// Deprecated: use SetLevel(5), which also switches on the rules of the levels below.
func (s *Store) TakeExpiryForSilence() { s.silent = true }

// finish turns a binding in force into an end that no source reports, kept in its client's record until it is pruned. live may not
// alias a record.
func (s *Store) finish(lh uint64, duid []byte, live *entry, reason binding.State) {
	e := *live
	if s.keepLast {
		e.own = true
	} else {
		e.lt = s.clock
	}
	if s.judges && reason != binding.Moved { // later reports are never compared with the entry that stays behind after a move
		e.preferred = s.sourceAt(e.source).serverOf(e.gen)
	}
	s.finishAs(lh, duid, live, &e, reason)
}

// finishBy is finish for an end that a source reports. The end belongs to that source, even if another source owned the binding. Later
// reports are compared with the end.
func (s *Store) finishBy(source uint16, lh uint64, duid []byte, live *entry, reason binding.State, at binding.Time) {
	e := *live
	e.lt, e.source = at, source
	if s.judges {
		e.gen, e.preferred = s.sourceAt(source).speaks, s.sourceAt(source).session
	}
	s.finishAs(lh, duid, live, &e, reason)
	if live.source != source {
		s.dispute(duid, live, duid, &e)
	}
}

// finishAs puts the end e in the place of the binding in force.
func (s *Store) finishAs(lh uint64, duid []byte, live, e *entry, reason binding.State) {
	s.reportEnd(lh, duid, live, reason)
	e.state, e.mark, e.overdue, e.until = reason, s.nextMark(lh), false, 0
	expiry, ends := binding.Expiry(live.valid, live.lt)
	if !ends {
		expiry = never
	}
	if reason != binding.Moved && expiry > s.clock {
		e.until = clamp48(min(expiry, s.clock+maxEarly))
	}
	e.kept = reason != binding.Moved && len(e.chain) > 0 && s.level >= boundedLevel
	s.supersede(lh, duid, e)
	s.add(lh, duid, e)
	o := live.order()
	s.drop(lh, duid, &o)
}

// supersede drops the client's ends with the same address and relay chain as e, because e is newer.
func (s *Store) supersede(lh uint64, duid []byte, e *entry) {
	if s.sums.ended == 0 {
		return
	}
	a := e.address()
	var stale []order
	first, last := a.kinds()
	for kind := first; kind <= last; kind++ {
		s.eachEntry(lh, duid, kind, &a, func(r record, x packed) bool {
			if x.state() != binding.Active && bytes.Equal(r.text(x[2]), e.chain) {
				stale = append(stale, x.order())
			}
			return true
		})
	}
	for i := range stale {
		s.drop(lh, duid, &stale[i])
	}
}

// Forget selects which bindings of a source are ended at an operator's request. The zero value selects all bindings of the source, and also
// the source's link definitions.
type Forget struct {
	Missing bool   // select only bindings that a DHCP server may have lost: the server once had them, but its newest resync omits them
	Agent   string // select only bindings whose latest report came from this agent; empty means any agent
	Keep    bool   // select no binding, and only stop waiting for Agent; from format level 10 on, and without Agent from level 11 on

	// Maintenance selects no binding. The server of Agent does not count until it returns; without Agent, the partner that has no agent. From
	// format level 11 on.
	Maintenance bool
}

// Forget ends bindings of a source at an operator's request. Maintain removes these bindings, a part at a time. Bindings that the source
// sends after this call are kept. From format level 7 on, a lease does not end if a second source or agent has also reported it: the lease
// is transferred to that source or agent.
func (s *Store) Forget(index uint64, clock binding.Time, name string, what Forget) {
	s.begin(index, clock)
	defer s.mu.Unlock()
	src := s.byName[name]
	if src == nil {
		return
	}
	if what.Maintenance {
		s.beginMaintenance(src, what.Agent)
		return
	}
	if src.sentences == nil {
		src.sentences = new([256]sentence)
	}
	src.statements = slices.Clone(src.statements)
	if !s.makeRoom(src, 0) {
		return // only if it is called again and again while the sweeps of earlier calls have not run
	}
	var doomed []uint8
	for gen, n := range src.stated {
		of := src.of(uint8(gen))
		if n == 0 || what.Keep || what.Missing && (of == nil || !of.lost) || what.Agent != "" && (of == nil || of.Agent != what.Agent) {
			continue
		}
		doomed = append(doomed, uint8(gen))
	}
	src.separate(map[uint64]bool{}) // the empty set also separates the generation of several agents, which has no epoch
	for _, gen := range doomed {
		src.sentences[gen] = sentence{all: true, forget: s.level >= boundedLevel}
	}
	src.sweeping, src.swept = true, position{} // set before links change, so that bindings which the sweep will end are not moved
	hadLost := src.trust.lostUntil > s.clock || len(doomed) > 0
	if what.Agent == "" {
		src.trust.lostUntil = 0
	}
	if what == (Forget{}) {
		src.trust = trust{}
		src.resyncing = src.resyncing && src.family != binding.IPv4 // a first statement that never ended is no reason for doubt any more
		s.links.BeginSweep(name)
		s.retireLinks(src, anyAgent)
	}
	if s.proves {
		s.forgetProofs(src, what, hadLost)
	}
	s.removeLinksAtOnce()
	if src.compared = nil; what.Agent == "" {
		src.agents = nil
	} else {
		delete(src.agents, what.Agent)
	}
}

// The ender of an end, if no single server reported the lease last.
const (
	unknownServer uint32 = iota
	anyServer            // the lease was in a complete list of the whole source
	firstServer
)

// server identifies the server of a statement in 32 bits, short enough for each end to keep. Statements with the same Memory have the same
// server. A statement without a Memory counts as a server of its own.
func (x *statement) server() uint32 {
	n := cmp.Or(x.Memory, x.Epoch)
	return max(uint32(n^n>>32), firstServer)
}

// serverOf identifies the server that reported the leases of a generation last.
func (src *source) serverOf(gen uint8) uint32 {
	switch of := src.of(gen); {
	case of == nil || of.lost || of.Agent == severalAgents:
		return unknownServer
	case of.All:
		return anyServer
	default:
		return of.server()
	}
}
