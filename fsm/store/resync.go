package store

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Statement is a full statement of a source: one list of all that a DHCP server has, made by one session of its agent.
type Statement struct {
	Epoch  uint64 // the session; 0: not known
	Agent  string // which of the agents that share the source; empty: not known
	Memory uint64 // what the server remembers: the same number as long as it has forgotten nothing; 0: not known
	Links  bool   // whether the source's links are stated too
	All    bool   // whether it is the word of somebody who knows everything of the source, whoever stated the rest
	Once   bool   // whether a command makes it, after which no agent is expected; from format level 9 on
	IPv4   bool   // whether it is known to be of a DHCPv4 server, even if it lists nothing; from format level 9 on
}

// statement is a full statement, and what its session has reported since. Each binding has a generation: the statement in which it was
// reported last. Generations without a statement belong to sessions that have made none, or are older than JudgeSilence.
//
// A binding that a statement lacks has ended only if the server had it and has lost nothing since (see judge). So the store remembers who
// reported each binding last.
type statement struct {
	Statement
	gen   uint8
	began binding.Time // by cluster time
	last  uint64       // the number of the store's last change when it began
	open  bool         // between its begin and its end
	lost  bool         // its agent has made another statement since, which lacks what is left of this one and cannot say that it ended
	seen  *[256]proof  // while it is open: what it has repeated, by the generation in which that was stated before
}

// proof is what an open statement has repeated of an earlier generation: stamp is that of the newest transaction which it repeated
// unchanged.
type proof struct {
	any    bool
	back   bool   // the statement had an older version of a known lease: so the server may also have lost other leases of that time
	before bool   // whether the generation had bindings when the statement began
	stamp  uint32 // seconds modulo 2^32
}

// covers reports whether a source's full statement proves that a lease with a transaction of the given time has ended: its server surely
// knew that lease, and has given it up since.
func (p proof) covers(stamp uint32) bool {
	d := int32(stamp - p.stamp)
	return p.any && (d < 0 || d == 0 && !p.back)
}

// JudgeSilence makes the end of a full statement end only what its server is known to have given up. Before, it ended everything that
// the statement lacked.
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
		if src.resyncing = false; !src.sweeping { // a resync that is under way comes to nothing
			continue
		}
		src.sentences = new([256]sentence) // its sweep goes on as it began
		for gen := range src.sentences {
			src.sentences[gen].all = uint8(gen) != src.gen
		}
	}
}

// of is the source's full statement of a generation; nil if none is known.
func (src *source) of(gen uint8) *statement {
	if i := slices.IndexFunc(src.statements, func(x statement) bool { return x.gen == gen }); i >= 0 {
		return &src.statements[i]
	}
	return nil
}

// complete reports whether the agent whose lease lost the conflict d has made a full statement since.
func (src *source) complete(d *dispute) bool {
	if d.lost.agent == "" {
		return src.gen != d.gen && !src.resyncing
	}
	return slices.ContainsFunc(src.statements, func(x statement) bool { return x.Agent == d.lost.agent && !x.open && x.began > d.last })
}

// newest is the newest full statement of a session of the source; nil if it has made none.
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

// speak makes the session of a source the one whose changes are applied now.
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
// Who lists everything (All) knows all that was reported before the statement began. What others have reported since may be newer.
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
		return true // it is not known whose it is
	case of.All:
		return false
	default:
		return st == nil || of.lost || of.Memory != st.Memory || st.Memory == 0 && of.Epoch != st.Epoch
	}
}

// listedByAgents reports whether agents have made full statements of the source, and not only a person or a script with a complete list.
func (src *source) listedByAgents() bool {
	if len(src.statements) == 0 {
		return src.lastResync > 0 // it was made before JudgeSilence
	}
	return slices.ContainsFunc(src.statements, func(x statement) bool { return !x.All })
}

// follows reports whether a known lease, or end, was reported before the complete list began that is under way. The time of a lease's change does
// not tell: it may only have moved to another link since.
func (x *statement) follows(old *entry) bool {
	if old.ended() {
		return markTime(old.mark) <= x.began
	}
	return x.seen == nil || x.seen[old.gen].before
}

// precedes reports whether a known lease may have been given after the statement began. It was not if the store knew it by then. Else its time tells,
// but not exactly: servers write whole seconds, and on a busy machine the begin arrives late.
func (x *statement) precedes(old *entry) bool { return old.mark > x.last && old.lt >= x.began-ageSlack }

// repeat notes that the source's full statement under way has repeated a binding of an earlier generation.
func (src *source) repeat(old *entry, e *entry) {
	if src.speaker == nil || src.speaker.seen == nil || old.gen == src.speaks {
		return
	}
	p := &src.speaker.seen[old.gen]
	switch d := int32(e.stamp - old.stamp); {
	case d < 0:
		p.back = true
	case d == 0:
		src.trust.recalled = src.trust.recalled || markTime(old.mark) < src.trust.vouched
		// What this session was told after its earlier statement the server may have given after it had lost the rest. An earlier session has
		// seen no server begin again without making a statement.
		if of := src.of(old.gen); of != nil && of.Epoch == src.speaker.Epoch && of.precedes(old) {
			return
		}
		if !p.any || int32(old.stamp-p.stamp) > 0 {
			p.any, p.stamp = true, old.stamp
		}
	}
}

// outdated notes that the source's full statement under way has a binding too, as it was before the client spoke to another server. So the
// statement does not lack it. But it is not this server that has it as it is now, so its silence will not end it either.
func (src *source) outdated(p packed, old, e *entry) {
	if src.speaker == nil || src.speaker.seen == nil || src.speaker.All { // it was reported since a complete list began, so that does not end it
		return
	}
	src.repeat(old, e)
	src.stated[p.gen()]--
	p.restate(src.several())
	src.stated[p.gen()]++
}

// restate makes the binding one that the source's session which speaks was the last to state.
func (src *source) restate(p packed) {
	src.stated[p.gen()]--
	p.restate(src.speaks)
	src.stated[src.speaks]++
}

// BeginStatement begins a full statement of a source. One that the same session has begun before and not ended counts for nothing;
// those of others go on.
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
	src.statements = slices.Clone(src.statements) // views have what was
	if !s.makeRoom(src, forgetRoom) {
		// This statement counts for nothing, and its session as one that has made none: the server may have another memory by now.
		src.statements = slices.DeleteFunc(src.statements, func(x statement) bool { return x.Epoch == st.Epoch })
		src.resyncing = src.underWay()
		return
	}
	if before := src.newest(st.Epoch); before != nil {
		before.open, before.seen = false, nil
	}
	seen := new([256]proof)
	for gen, n := range src.stated {
		seen[gen].before = n > 0
	}
	src.separate(map[uint64]bool{st.Epoch: true})
	src.statements = append(src.statements, statement{Statement: st, gen: src.generation(), began: s.clock, last: s.mark, open: true, seen: seen})
	src.resyncing = true
	if st.Links {
		s.links.BeginSweep(name)
	}
}

// separate gives all sessions, except those in done, a new generation. So what they report from now on can be told from what they reported
// before, also for bindings that the new statement has repeated meanwhile.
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

// EndStatement ends the session's full statement. What it lacks and is judged to have ended is removed by Maintain, a bit at a time;
// links not stated are removed at once. now is what the server's clock shows, in seconds modulo 2^32; 0: not known. It reports whether there
// was one.
func (s *Store) EndStatement(index uint64, clock binding.Time, name string, epoch uint64, now uint32) bool {
	return s.EndStatementWith(index, clock, name, epoch, StatementEnd{Now: now})
}

// StatementEnd is what a source says of its server at the end of a full statement.
type StatementEnd struct {
	Now     uint32 // the server's clock, in seconds modulo 2^32; 0: not known
	Dated   bool   // whether DataAge is known; from format level 9 on
	DataAge uint32 // for how many seconds the server has had its data at least
}

// EndStatementWith is EndStatement with all that a source can say.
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
	s.judge(src, st, end.Now)
	if src.family == binding.IPv4 {
		s.judgeTrust(src, st, end)
	}
	st.open, st.seen = false, nil
	src.resyncing = src.underWay()
	src.lastResync = s.clock
	src.sweeping, src.swept = true, position{} // first: what it ends is not moved
	if st.Links && !src.restatesLinks(st.began) {
		s.rehome(s.links.EndSweep(name))
		s.reviewAtOnce()
	}
	src.compareAgain(comparison{agent: st.Agent, before: st.began - onTheWay})
	return true
}

// underWay reports whether a full statement of the source is open. One that was never ended no longer counts once the same agent has ended
// a later one.
func (src *source) underWay() bool {
	return slices.ContainsFunc(src.statements, func(x statement) bool {
		return x.open && !slices.ContainsFunc(src.statements, func(y statement) bool { return !y.open && y.Agent == x.Agent && y.began > x.began })
	})
}

// restatesLinks reports whether another full statement, which began at the time since or later, is still listing the source's links. Then
// old links are removed when that one ends: the links that were listed before it began no longer count.
func (src *source) restatesLinks(since binding.Time) bool {
	return slices.ContainsFunc(src.statements, func(x statement) bool { return x.open && x.Links && x.began >= since })
}

// foreign reports whether the statement was made by another agent than the one with this name, or by several agents.
func (x *statement) foreign(agent string) bool {
	return x.Agent == severalAgents || x.Agent != agent && x.Agent != "" && agent != ""
}
