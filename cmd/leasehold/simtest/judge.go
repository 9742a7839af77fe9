package simtest

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// verdict is what the judges have found. world.mu guards it.
type verdict struct {
	counts map[string]int    // of answers, excuses and faults, by their kinds
	faults map[string]string // the first fault of each kind
}

// convict notes a broken promise.
func (w *world) convict(kind, format string, args ...any) {
	if w.ctx.Err() != nil { // the run is being taken down
		return
	}
	if w.verdict.counts["fault: "+kind]++; w.verdict.faults[kind] == "" {
		w.verdict.faults[kind] = fmt.Sprintf("at %v: ", time.Since(w.began).Round(time.Second)) + fmt.Sprintf(format, args...)
	}
}

// convictUnless notes a broken promise, or counts its excuse if it has one.
func (w *world) convictUnless(e excuse, kind, format string, args ...any) {
	if e == "" {
		w.convict(kind, format, args...)
	} else {
		w.verdict.counts["excused: "+string(e)]++
	}
}

// sighting is the newest that one node or follower has shown of a lease.
type sighting struct {
	holder
	first time.Time
}

// witness has what one node or follower has shown of the leases in use.
type witness map[*lease]sighting

func (seen witness) note(l *lease, h holder) {
	s, ok := seen[l]
	if !ok || s.first.Before(l.began) {
		s = sighting{first: time.Now()}
	}
	if s.client, s.port = h.client, max(s.port, h.port); l.address.Is4() { // a DHCPv6 lease must also be shown while it is overdue
		s.until = h.until
	}
	seen[l] = s
}

// demand is the least that an answer must say of a lease.
type demand struct {
	why  string // empty: the answer may lack the lease
	port int
}

func (d *demand) raise(port int, why string) {
	if d.why == "" || port > d.port {
		d.why, d.port = why, port
	}
}

// demandOf returns what a node or follower has shown of a lease before t, and so must go on showing.
func (seen witness) demandOf(l *lease, t time.Time) (d demand) {
	s, ok := seen[l]
	if ok && !s.first.Before(l.began) && s.first.Before(t) && (s.until.IsZero() || time.Until(s.until) > roundingSlack) {
		d.raise(s.port, "it has shown the lease before")
	}
	return d
}

// demandOfCluster returns what a complete answer must say of a lease, if it was asked for at the instant asked.
func (w *world) demandOfCluster(p *pair, l *lease, asked time.Time) (d demand) {
	for port, at := range l.shown {
		if asked.Sub(at) > maxStaleness {
			d.raise(port, "a complete answer has had the lease")
		}
	}
	for _, s := range p.servers {
		if r := s.records[l.address]; r.lease == l && !s.hasRunOut(r) && w.hasOffered(s, r.since, asked) {
			d.raise(r.port, s.computer.name+" has the lease, and its agent has had time to deliver it")
		}
	}
	return d
}

// isJudged reports whether the lease was in use during all of an answer.
func (l *lease) isJudged(asked time.Time) bool {
	return l.began.Before(asked) && time.Until(l.until) > roundingSlack
}

// compare convicts who has said less of a lease than d demands.
func (w *world) compare(who string, p *pair, l *lease, leases map[netip.Addr]holder, d demand) {
	switch h, has := leases[l.address]; {
	case d.why == "":
	case !has:
		w.convictUnless(p.excuseLostLease(l), "lost lease", "%s lacks %v, although %s", who, l, d.why)
	case h.client != l.client || h.port < d.port && (h.port != 0 || !p.dhcpd || !l.shown[l.port].IsZero() && !l.wrongClock && !l.givenUp):
		w.convictUnless(p.excuseWrongLease(l), "wrong port", "%s has client %d at port %d for %v, although %s", who, h.client, h.port, l, d.why)
	}
}

func (a *answer) String() string {
	if a.only.IsValid() {
		return a.node.name + "'s answer over UDP"
	}
	return fmt.Sprintf("%s's %s answer", a.node.name, a.ending)
}

// judge judges an answer of a node, and returns it.
func (w *world) judge(a *answer) *answer {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.link != nil && (!slices.Contains(w.links, a.link) || a.asked.Sub(a.link.added) < linkDelivery) {
		return a
	}
	kind := "bulk"
	if a.only.IsValid() {
		kind = "UDP"
	}
	w.verdict.counts[fmt.Sprint(a.pair.source, " ", kind, " ", a.ending)]++
	if a.link != nil {
		w.judgeRefusal(a)
		w.judgeIncomplete(a)
	}
	for _, l := range a.pair.leases {
		if a.covers(l) && l.isJudged(a.asked) {
			w.judgeLease(a, l)
		}
	}
	if a.ending == complete && !a.only.IsValid() {
		w.judgeEnded(a)
	}
	maps.DeleteFunc(a.node.witness, func(l *lease, _ sighting) bool { return !l.inUse() })
	return a
}

// judgeLease judges what an answer says of a lease in use.
func (w *world) judgeLease(a *answer, l *lease) {
	n, own := a.node, a.node.witness.demandOf(l, a.asked)
	h, has := a.leases[l.address]
	switch {
	case a.ending != complete && !has && a.pair.mayBeWithheld(l):
		w.verdict.counts["excused: one server has deleted the IPv4 lease, and the other's agent has not reported it"]++
	case a.ending == none:
		if a.only.IsValid() && own.why != "" && a.pair.excuseLostLease(l) == "" && !n.answers.IsZero() && a.asked.Sub(n.answers) > longestRefusal {
			w.judgeSilence(a, l)
		}
	case a.ending == partial && !has && (w.mayEndEarly(n.witness[l].until) || n.takesForRunOut(n.witness[l].until)): // the node may not know of the last renewal
	case a.ending == partial || a.only.IsValid() && has && !w.hasHadTimeToCatchUp(n, a.asked): // a lease over UDP may come from a node without a majority
		w.compare(a.String(), a.pair, l, a.leases, own)
	default:
		d := w.demandOfCluster(a.pair, l, a.asked)
		if a.pair.ipv4 && !has {
			d.raise(0, `in DHCPv4 a "no" needs the word of every server`)
		}
		w.compare(a.String(), a.pair, l, a.leases, d)
		if has && h.client == l.client {
			if l.shownUntil.Before(h.until) && h.until.Before(l.until.Add(roundingSlack)) { // an overdue lease only looks renewed
				l.shownUntil = h.until
			}
			if n.witness.note(l, h); l.shown[h.port].IsZero() {
				l.shown[h.port] = time.Now()
			}
		}
	}
}

// judgeSilence judges that a node, which answers over TCP, has kept silent over UDP about a lease that it has. One such query may have met an
// election.
func (w *world) judgeSilence(a *answer, l *lease) {
	const often = 4
	silences := &a.node.silences[slices.Index(w.pairs[:], a.pair)]
	*silences = append(slices.DeleteFunc(*silences, func(t time.Time) bool { return time.Since(t) > time.Minute }), time.Now())
	if len(*silences) >= often && time.Since(w.trouble) > settling {
		w.convictUnless(w.excuseRefusal(a.node), "silence", "%s has kept silent over UDP %d times in a minute, last about %v", a.node.name, often, l)
	}
}

// judgeRefusal convicts a node that goes on giving routers nothing.
func (w *world) judgeRefusal(a *answer) {
	n := a.node
	if a.ending == complete {
		n.lastComplete = a.asked
		for _, p := range w.pairs {
			if slices.ContainsFunc(p.servers[:], func(s *server) bool { return w.hasDelivered(s, w.began, a.asked) }) {
				p.proven = a.asked
			}
		}
	}
	if a.ending != none {
		if n.refuses = (time.Time{}); n.answers.IsZero() {
			n.answers = time.Now()
		}
		return
	}
	n.answers = time.Time{}
	switch e := w.excuseRefusal(n); {
	case e != "":
		n.refuses = time.Time{}
		w.verdict.counts["excused: "+string(e)]++
	case n.refuses.IsZero():
		n.refuses = time.Now()
	case a.asked.Sub(n.refuses) > longestRefusal:
		w.convict("refusal", "%s has given routers nothing for %v: %v", n.name, time.Since(n.refuses).Round(time.Second), a.err)
	}
}

// judgeIncomplete convicts a node of a working majority that goes on giving no complete DHCPv6 answers. One such query may have met an election.
func (w *world) judgeIncomplete(a *answer) {
	switch n := a.node; {
	case a.ending == complete || !w.hasHadTimeToCatchUp(n, a.asked):
		n.incomplete = time.Time{}
	case n.incomplete.IsZero():
		n.incomplete = time.Now()
	case a.asked.Sub(n.incomplete) > longestRefusal:
		w.convict("incomplete", "%s has given no complete answer for %v, although a majority works: %v", n.name, time.Since(n.incomplete).Round(time.Second), a.err)
	}
}

// judgeEnded judges the leases of a complete answer that are not in use.
func (w *world) judgeEnded(a *answer) {
	for address, h := range a.leases {
		i := slices.IndexFunc(a.pair.leases, func(l *lease) bool { return l.address == address && l.client == h.client })
		if i < 0 {
			w.convict("unknown lease", "%v gives %v to client %d, who has not had it", a, address, h.client)
		} else if l := a.pair.leases[i]; l.released && w.hasDeliveredRelease(l, a.asked) {
			w.convictUnless(a.pair.excuseEndedLease(l), "ended lease", "%v has %v, which was released %v ago, and which no server has", a, l,
				time.Since(l.until).Round(time.Second))
		}
	}
}

// judgeFollower judges the table of a program on the router. It must keep what it has had. `leasehold routes` must also get what a node had at
// its start, if it reaches that node.
func (w *world) judgeFollower(f *follower) {
	if f.process == nil {
		return
	}
	p, now := w.pairs[0], time.Now()
	for _, l := range p.leases {
		if !l.isJudged(now) || f.link != nil && f.link != l.link {
			continue
		}
		d := f.witness.demandOf(l, now)
		for _, n := range w.nodes {
			if f == w.router.routes && w.hasHadTimeToAsk(f, n) && n.witness.demandOf(l, f.started).why != "" {
				d.raise(0, n.name+" had it when the router started")
			}
		}
		w.compare(f.name, p, l, f.table, d)
		if h, has := f.table[l.address]; has && h.client == l.client {
			f.witness.note(l, h)
		}
	}
	maps.DeleteFunc(f.witness, func(l *lease, _ sighting) bool { return !l.inUse() })
}

// tally says how a table differs from the leases in use.
type tally struct{ inUse, right, moved, ended int }

func (t tally) isExact() bool { return t.right == t.inUse && t.ended == 0 }

func (t tally) String() string {
	text := fmt.Sprintf("%d of %d", t.right, t.inUse)
	if t.moved > 0 {
		text += fmt.Sprintf(" (%d at a former port)", t.moved)
	}
	if t.ended > 0 {
		text += fmt.Sprintf(" (%d ended)", t.ended)
	}
	return text
}

// tally compares a table with the leases in use on a link, or on all if on is nil.
func (p *pair) tally(leases map[netip.Addr]holder, on *link) (t tally) {
	for _, l := range p.leases {
		if !l.inUse() || on != nil && on != l.link {
			continue
		}
		t.inUse++
		switch h := leases[l.address]; {
		case h.client != l.client:
		case h.port == l.port || h.port == 0 && p.dhcpd:
			t.right++
		default:
			t.moved++
		}
	}
	t.ended = len(leases) - t.right - t.moved
	return t
}
