package store

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Statement describes a resync: a complete list of a DHCP server's leases, sent by one session of an agent.
type Statement struct {
	Epoch  uint64 // epoch of the session; 0 if unknown
	Agent  string // name of the agent, because several agents may share a source; empty if unknown
	Memory uint64 // a number that changes when the DHCP server may have lost leases; 0 if unknown
	Links  bool   // whether the resync includes the source's link definitions
	All    bool   // whether the resync lists all leases of the source; then unlisted leases end, even if another agent sent them
	Once   bool   // whether the resync comes from a command that runs once, so no running agent is expected; from format level 9 on
	IPv4   bool   // whether the source is known to be a DHCPv4 server, even if the resync has no leases; from format level 9 on
	Copy   bool   // whether the server goes on granting leases after a command has sent this list; from format level 10 on
	Host   string // name of the agent's host, if Agent is the name of its server; from format level 11 on
}

// statement is a resync, together with all that its session has reported since. Each binding has a generation, which identifies the
// statement that reported it last. Generations without a statement belong to sessions that have made no resync, or are older than format
// level 6.
//
// A binding that a resync omits has ended only if the server had it and has lost no leases since (see judge). So the store remembers which
// statement reported each binding last.
type statement struct {
	Statement
	gen   uint8
	began binding.Time  // by cluster time
	last  uint64        // the number of the store's last change when it began
	open  bool          // between its begin and its end
	lost  bool          // a later resync of the same agent omitted the remaining bindings of this one, but did not prove that they ended
	seen  *[256]repeats // while it is open: the bindings that it has repeated, by their previous generation
}

// repeats summarizes the bindings of an earlier generation that an open resync has repeated. stamp is the time of the newest transaction that
// it repeated unchanged.
type repeats struct {
	any    bool
	back   bool   // the statement had an older version of a known lease: so the server may also have lost other leases of that time
	before bool   // whether the generation had bindings when the statement began
	stamp  uint32 // seconds modulo 2^32
}

// covers reports whether the resync proves that an omitted lease with this stamp has ended: the server certainly had the lease, and has
// removed it since.
func (p repeats) covers(stamp uint32) bool {
	d := int32(stamp - p.stamp)
	return p.any && (d < 0 || d == 0 && !p.back)
}

// JudgeSilence enables a rule of format level 6: a resync ends an unlisted lease only if the DHCP server is known to have removed the
// lease. Without this rule, a resync ends every unlisted lease.
//
// Deprecated: use SetLevel(6), which also switches on the rules of the levels below.
func (s *Store) JudgeSilence() {
	if s.judges {
		return
	}
	s.mu.Lock() // a view has the state of its sources
	defer s.mu.Unlock()
	s.epochs.collect()
	s.current = nil
	s.judges = true
	for _, src := range s.sources {
		if src.resyncing = false; !src.sweeping { // a running resync is cancelled
			continue
		}
		src.sentences = new([256]sentence) // a running sweep continues by the old rule
		for gen := range src.sentences {
			src.sentences[gen].all = uint8(gen) != src.gen
		}
	}
}

// of returns the source's resync with the generation gen, or nil.
func (src *source) of(gen uint8) *statement {
	if i := slices.IndexFunc(src.statements, func(x statement) bool { return x.gen == gen }); i >= 0 {
		return &src.statements[i]
	}
	return nil
}

// complete reports whether the agent whose lease lost the conflict d has completed a resync since.
func (src *source) complete(d *dispute) bool {
	if d.lost.agent == "" {
		return src.gen != d.gen && !src.resyncing
	}
	return slices.ContainsFunc(src.statements, func(x statement) bool { return x.Agent == d.lost.agent && !x.open && x.began > d.last })
}

// newest returns the newest resync of the session with this epoch, or nil.
func (src *source) newest(epoch uint64) *statement {
	for i := len(src.statements) - 1; i >= 0; i-- {
		if src.statements[i].Epoch == epoch {
			return &src.statements[i]
		}
	}
	return nil
}

// sessionOf identifies a session in 32 bits, short enough for each end to keep.
func sessionOf(epoch uint64) uint32 { return uint32(epoch ^ epoch>>32) }

// speak sets the current session of the source: the session whose changes are applied next.
func (s *Store) speak(src *source, epoch uint64) {
	src.speaker, src.speaks, src.session = nil, src.gen, sessionOf(epoch)
	if !s.judges {
		return
	}
	if src.speaker = src.newest(epoch); src.speaker != nil {
		src.speaks = src.speaker.gen
	} else {
		src.listed = src.listedByAgents()
	}
}

// rival reports whether a known lease was reported last by another server of the same source than the one whose changes are applied now, or
// by the same server before it may have lost data (another Memory).
//
// As long as a server's memory is the same, its reports count in the order in which they come. Between two servers, the client's newest
// transaction counts. A session that has made no statement yet may belong to any server, and may repeat old leases: an agent reads Kea's
// lease file before it asks Kea.
//
// A complete list (All) overrides everything that was reported before it began. Reports that other sessions have sent since then may be
// newer.
func (src *source) rival(old *entry) bool {
	st := src.speaker
	switch {
	case st == nil && !src.listed || st != nil && st.All && st.follows(old):
		return false
	case old.ended() && !old.own:
		return old.ender() != src.session
	case old.own:
		// Compare the enders: the number of the lease's generation may have been reused since.
		return old.ender() != anyServer && (st == nil || old.ender() != st.server())
	case st != nil && old.gen == src.speaks:
		return false
	}
	switch of := src.of(old.gen); {
	case of == nil:
		return true // the reporter of the lease is unknown
	case of.All:
		return false
	default:
		return st == nil || of.lost || of.Memory != st.Memory || st.Memory == 0 && of.Epoch != st.Epoch
	}
}

// listedByAgents reports whether agents have made resyncs of the source. Complete lists (All) of an operator or a script do not count.
func (src *source) listedByAgents() bool {
	if len(src.statements) == 0 {
		return src.lastResync > 0 // it was made before JudgeSilence
	}
	return slices.ContainsFunc(src.statements, func(x statement) bool { return !x.All })
}

// follows reports whether the stored entry old was reported before the running complete list began. For an active lease, the time of its
// last change does not show this: the lease may only have moved to another link since.
func (x *statement) follows(old *entry) bool {
	if old.ended() {
		return markTime(old.mark) <= x.began
	}
	return x.seen == nil || x.seen[old.gen].before
}

// precedes reports whether the stored lease old may have been granted after the resync began. It was not if the store already had it then.
// Otherwise its time decides, with some slack: servers write whole seconds, and on a busy machine the begin arrives late.
func (x *statement) precedes(old *entry) bool { return old.mark > x.last && old.lt >= x.began-ageSlack }

// repeat records that the running resync has repeated a binding of an earlier generation.
func (src *source) repeat(old *entry, e *entry) {
	src.noteFound(old, e)
	if src.speaker == nil || src.speaker.seen == nil || old.gen == src.speaks {
		return
	}
	if len(src.proof.agents) > 1 {
		if of := src.of(old.gen); of != nil {
			src.proof.mayReplace(src.speaker.Agent, of.Agent)
		}
	}
	p := &src.speaker.seen[old.gen]
	switch d := int32(e.stamp - old.stamp); {
	case d < 0:
		p.back = true
		if of := src.of(old.gen); len(src.proof.agents) > 0 && of != nil && !of.foreign(src.speaker.Agent) {
			src.proof.wentBack = true
		}
	case d == 0:
		src.trust.recalled = src.trust.recalled || markTime(old.mark) < src.trust.vouched
		// A lease that this session reported after its previous resync proves nothing: the server may have granted it after losing the
		// others. This does not apply to an earlier session, which would have made a resync at any restart of the server.
		if of := src.of(old.gen); of != nil && of.Epoch == src.speaker.Epoch && of.precedes(old) {
			return
		}
		if !p.any || int32(old.stamp-p.stamp) > 0 {
			p.any, p.stamp = true, old.stamp
		}
	}
}

// outdated records that the running resync lists an older version of a binding: the client has talked to another server since. So the
// binding is not missing. But this server does not have the current version, so its later resyncs must not end the binding either.
func (s *Store) outdated(src *source, p packed, old, e *entry) {
	if src.speaker == nil || src.speaker.All { // it was reported since a complete list began, so that does not end it
		return
	}
	owner, claims := old.reporter(), s.runningAgent(e.source, e.gen) != nil
	if src.speaker.seen == nil && !(claims && s.hasDropped(&owner, old)) { // a missing lease may also come back between two resyncs
		return
	}
	src.repeat(old, e)
	if claims && s.besides(&owner, e) {
		return // the other server keeps its claim
	}
	src.stated[p.gen()]--
	p.restate(src.several())
	if src.stated[p.gen()]++; claims {
		old.gen = p.gen() // so noteLoser records the claim of this server
	}
}

// restate moves the binding to the generation of the current session.
func (src *source) restate(p packed) {
	src.stated[p.gen()]--
	p.restate(src.speaks)
	src.stated[src.speaks]++
}

// BeginStatement begins a resync of the source with the given name ("statement" is the code's name for a resync). It cancels an unfinished
// resync of the same session. Resyncs of other sessions continue.
func (s *Store) BeginStatement(index uint64, clock binding.Time, name string, st Statement) {
	s.begin(index, clock)
	defer s.mu.Unlock()
	src := s.source(name)
	if src == nil || st.IPv4 && !s.adopt(src, binding.IPv4) {
		return
	}
	if src.trust.recalled = false; !st.Once && src.trust.vouched == never {
		src.trust.vouched = s.clock // an agent takes over from a command
	}
	if s.proves {
		s.reportInterruption(src, &st)
		if s.pairs && ofAgent(st.Epoch) {
			s.greetAgent(src, st.Agent, st.Host)
		}
		src.proof.expect(&st)
		for _, old := range src.proof.agents {
			if !src.hasLeasesOf(old.Agent) {
				src.proof.mayReplace(st.Agent, old.Agent)
			}
		}
	}
	src.statements = slices.Clone(src.statements) // views share the old slice
	if !s.makeRoom(src, forgetRoom) {
		// Ignore this resync, and treat its session as having made none: the server may have another Memory by now.
		src.statements = slices.DeleteFunc(src.statements, func(x statement) bool { return x.Epoch == st.Epoch })
		src.resyncing = src.underWay()
		return
	}
	if before := src.newest(st.Epoch); before != nil {
		before.open, before.seen = false, nil
	}
	seen := new([256]repeats)
	for gen, n := range src.stated {
		seen[gen].before = n > 0
	}
	src.separate(map[uint64]bool{st.Epoch: true})
	src.statements = append(src.statements, statement{Statement: st, gen: src.generation(), began: s.clock, last: s.mark, open: true, seen: seen})
	src.resyncing = true
	if st.Links {
		s.links.BeginSweepOf(name, src.sweptBy(&st))
	}
}

// separate gives a new generation to all sessions except those in done. This distinguishes their future reports from their earlier ones,
// also for bindings that the new resync repeats meanwhile.
func (src *source) separate(done map[uint64]bool) {
	if src.stated[src.gen] > 0 {
		src.gen = src.generation()
	}
	for i := len(src.statements) - 1; i >= 0; i-- {
		if old := src.statements[i]; !done[old.Epoch] {
			done[old.Epoch] = true
			if src.stated[old.gen] == 0 {
				continue
			}
			old.gen = src.generation() // while the statement is still there, for clear
			src.statements[i].open, src.statements[i].seen = false, nil
			src.statements = append(src.statements, old)
		}
	}
}

// EndStatement ends the resync of the session with this epoch, and reports whether that session had a resync in progress. Links that the
// resync did not list are removed: at once up to format level 9, and then a part at a time. Bindings that the resync did not list
// are removed only if they are known to have ended; Maintain removes them, a part at a time.
// The argument now is the DHCP server's clock in seconds modulo 2^32, or 0 if the clock is unknown.
func (s *Store) EndStatement(index uint64, clock binding.Time, name string, epoch uint64, now uint32) bool {
	return s.EndStatementWith(index, clock, name, epoch, StatementEnd{Now: now})
}

// StatementEnd holds information about the DHCP server. A source sends this information at the end of a resync.
type StatementEnd struct {
	Now     uint32 // the server's clock, in seconds modulo 2^32; 0: not known
	Dated   bool   // whether DataAge is known; from format level 9 on
	DataAge uint32 // minimum age of the server's lease data, in seconds

	LongestLease uint32 // the longest finite lease time of the server's configuration, in seconds; 0: not known. From format level 10 on
	Lost         bool   // whether the agent knows that a DHCPv4 server has lost leases that were never sent. From format level 10 on
}

// EndStatementWith is like EndStatement, but takes a whole StatementEnd.
func (s *Store) EndStatementWith(index uint64, clock binding.Time, name string, epoch uint64, end StatementEnd) bool {
	s.begin(index, clock)
	defer s.mu.Unlock()
	src := s.byName[name]
	if src == nil {
		return false
	}
	src.statements = slices.Clone(src.statements)
	st := src.newest(epoch)
	if st == nil || !st.open {
		return false
	}
	if src.trust.longest > 0 || end.Lost { // otherwise each new server would be in doubt after a restart of its agent, because it has no data
		src.trust.granted(end.LongestLease)
	}
	s.judgeResync(src, st, end)
	st.open, st.seen = false, nil
	src.resyncing = src.underWay()
	src.lastResync = s.clock
	src.sweeping, src.swept = true, position{} // set before links change, so that bindings which the sweep will end are not moved
	if own := s.proves && src.family == binding.IPv4 && st.Agent != ""; st.Links && (own || !src.restatesLinks(st.began)) {
		s.retireLinks(src, src.sweptBy(&st.Statement))
		s.removeLinksAtOnce()
	}
	c := comparison{agent: st.Agent, before: st.began - onTheWay}
	if a := src.proof.agent(st.Agent); a != nil && a.Database != 0 && !a.Polls { // no lease is on its way into a log, and a failover loses the newest
		c.before = st.began + 1
	}
	src.compareAgain(c)
	return true
}

// underWay reports whether a resync of the source is open. An unfinished resync does not count once the same agent has ended a later one.
func (src *source) underWay() bool {
	return slices.ContainsFunc(src.statements, func(x statement) bool {
		return x.open && !slices.ContainsFunc(src.statements, func(y statement) bool { return !y.open && y.Agent == x.Agent && y.began > x.began })
	})
}

// restatesLinks reports whether another resync, which began at the time since or later, is still sending the source's links. If so, old
// links are removed at the end of that resync, because its begin reset the record of which links were sent.
func (src *source) restatesLinks(since binding.Time) bool {
	return slices.ContainsFunc(src.statements, func(x statement) bool { return x.open && x.Links && x.began >= since })
}

// foreign reports whether the statement was made by another agent than the one with this name, or by several agents.
func (x *statement) foreign(agent string) bool {
	return x.Agent == severalAgents || x.Agent != agent && x.Agent != "" && agent != ""
}
