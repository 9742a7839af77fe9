package simtest

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"
)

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

// noteGrant takes back the demand for a later end than that of the lease's newest grant. A restored dhcpd grants a shorter time than before.
func (seen witness) noteGrant(l *lease) {
	if s := seen[l]; s.until.After(l.until) {
		s.until = l.until
		seen[l] = s
	}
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

// demandOfCluster returns what a complete answer must say of a lease.
func (w *world) demandOfCluster(a *answer, l *lease) (d demand) {
	for port, at := range l.known {
		if at.Before(a.newerThan()) {
			d.raise(port, "the cluster has had the lease, or the time to get it")
		}
	}
	for _, s := range a.pair.servers {
		if r := s.records[l.address]; r.lease == l && !r.since.Before(l.began) && !s.hasRunOut(r) && w.hasOffered(s, r.since, a.asked) {
			d.raise(r.port, s.computer.name+" has the lease, and its agent has had time to deliver it")
		}
	}
	return d
}

// newerThan returns an instant such that a complete answer must have all that the cluster had then.
func (a *answer) newerThan() time.Time {
	if a.node.upToDate.covers(a.asked) {
		return a.asked
	}
	return a.asked.Add(-maxStaleness)
}

// noteKnown notes that the cluster has the lease at a port.
func (l *lease) noteKnown(port int) {
	if l.known[port].IsZero() {
		l.known[port] = time.Now()
	}
}

// forgetSightings is called while the cluster may rightly have ended a lease in use. Its return takes as long as a new lease.
func (w *world) forgetSightings(l *lease) {
	clear(l.known)
	delete(w.router.routes.witness, l)
	delete(w.router.subscriber.witness, l)
	for _, n := range w.nodes {
		delete(n.witness, l)
	}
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
	case h.client != l.client || h.port < d.port:
		w.convictUnless(p.excuseWrongLease(l, h), "wrong port", "%s has client %d at port %d for %v, although %s", who, h.client, h.port, l, d.why)
	}
}

func (a *answer) String() string {
	if a.only.IsValid() {
		return a.node.name + "'s answer over UDP"
	}
	return fmt.Sprintf("%s's %s answer", a.node.name, a.ending)
}

// isCurrent reports whether the node claims that the answer is as complete as the cluster's data.
func (a *answer) isCurrent() bool { return a.ending == complete || a.ending == unwatched }

// denies reports whether the answer says that there is no lease at all.
func (a *answer) denies() bool { return a.ending == complete && len(a.leases) == 0 }

// kind says in which way the relay has asked.
func (a *answer) kind() string {
	switch {
	case a.only == addressIPv4(poolSize):
		return a.pair.source + " UDP for a free address"
	case a.only.IsValid():
		return a.pair.source + " UDP"
	}
	return a.pair.source + " bulk"
}

// judge judges an answer of a node, and returns it.
func (w *world) judge(a *answer) *answer {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.link != nil && (!slices.Contains(w.links, a.link) || a.asked.Sub(a.link.added) < linkDelivery) {
		return a
	}
	w.count(a.kind() + " " + string(a.ending))
	if a.link != nil {
		w.judgeRefusal(a)
	}
	w.judgeIncomplete(a)
	for _, l := range a.pair.leases {
		if a.covers(l) && l.isJudged(a.asked) {
			w.judgeLease(a, l)
		}
	}
	w.judgeTimes(a)
	if a.isCurrent() {
		w.judgeEnded(a)
	}
	if a.ending == complete && a.link != nil && a.node.upToDate.covers(a.asked) {
		w.judgeStaleRoutes(w.router.routes, a)
		w.judgeStaleRoutes(w.router.subscriber, a)
	}
	maps.DeleteFunc(a.node.witness, func(l *lease, _ sighting) bool { return !l.inUse() })
	return a
}

// judgeLease judges what an answer says of a lease in use.
func (w *world) judgeLease(a *answer, l *lease) {
	n, own := a.node, a.node.witness.demandOf(l, a.asked)
	h, has := a.leases[l.address]
	mayBeAlone := a.only.IsValid() && has && !n.upToDate.covers(a.asked) // over UDP, a lease looks the same from any node
	isFormer := has && own.why != "" && (h.client != l.client || h.port < own.port)
	mayBeBehind := a.ending == partial || mayBeAlone
	switch e := w.excuseWithheldLease(a, l); {
	case !has && e != "":
		w.countExcuse(e)
	case a.ending == none:
		if a.only.IsValid() && own.why != "" && a.pair.excuseLostLease(l) == "" && !n.answers.IsZero() && a.asked.Sub(n.answers) > longestRefusal {
			w.judgeSilence(a, l)
		}
	// The lease had wrong times, and a later renewal has corrected them. This node may not have received that renewal yet.
	case mayBeBehind && isFormer && n.lastComplete.Before(l.corrected):
		w.countExcuse(misdated)
	case mayBeBehind:
		w.countCheck(a, l, own)
		w.compare(a.String(), a.pair, l, a.leases, own)
	default:
		w.judgeCompleteLease(a, l)
	}
	if h.client == l.client && (a.isCurrent() && !mayBeAlone || n.upToDate.covers(a.asked)) {
		if l.shownUntil.Before(h.until) && h.until.Before(l.until.Add(roundingSlack)) && !h.overdue {
			l.shownUntil = h.until
		}
		n.witness.note(l, h)
		l.noteKnown(h.port)
	}
}

// judgeCompleteLease judges what a complete answer says of a lease in use.
func (w *world) judgeCompleteLease(a *answer, l *lease) {
	d := w.demandOfCluster(a, l)
	ifMissing := d
	switch {
	case a.pair.ipv4:
		ifMissing.raise(0, `in DHCPv4 a "no" needs the word of every server`)
	case a.ending == complete && w.unwatched.covers(a.newerThan().Add(-w.slowed(longestWatch))):
		ifMissing.raise(0, `in DHCPv6 a "no" needs an agent that watches`)
	}
	w.countCheck(a, l, ifMissing)
	_, has := a.leases[l.address]
	if !has {
		d = ifMissing
	}
	if !has && a.pair.owesDoubt(l, a.asked) {
		w.convict("no doubt", "%v lacks %v, although the agents have seen that the servers have lost data", a, l)
	}
	w.compare(a.String(), a.pair, l, a.leases, d)
}

// countCheck counts what would happen if a bulk answer lacked the lease. That shows how sharp the judges are.
func (w *world) countCheck(a *answer, l *lease, d demand) {
	switch {
	case a.only.IsValid():
	case d.why == "":
		w.count("checks of a lease that demand nothing")
	case a.pair.excuseLostLease(l) != "":
		w.count("checks of a lease that would excuse its loss")
	default:
		w.count("checks of a lease that would convict")
	}
}

// judgeTimes convicts an answer in which a lease lasts longer than its server has said, or lacks a renewal that the cluster must have.
func (w *world) judgeTimes(a *answer) {
	for address, h := range a.leases {
		l := a.pair.find(address, h.client)
		if l == nil || h.until.IsZero() {
			continue
		}
		isLate := h.until.Sub(l.expires) > a.pair.longestTransit(l.renewed) && !h.overdue
		isDue := l.inUse() && l.renewalDue.After(l.renewed) && l.renewalDue.Before(a.asked) && a.node.upToDate.covers(a.asked)
		isEarly := isDue && l.until.Sub(h.until) > roundingSlack+time.Since(a.asked)
		late := h.until.Sub(l.expires)
		if isEarly { // an earlier version may have lasted longer than the one in use
			late = h.until.Sub(l.until)
		}
		if isLate || isEarly {
			w.convictUnless(a.pair.excuseWrongTime(l, late), "wrong time", "%v ends %v wrongly, by %v", a, l, late.Round(time.Second))
		}
	}
}

// judgeCatchUp judges the answer to a subscription that has asked for the changes since an instant.
func (w *world) judgeCatchUp(a *answer, since time.Time) {
	w.countEvent(caughtUp)
	for _, l := range a.pair.leases {
		if d := w.demandOfCluster(a, l); a.covers(l) && l.isJudged(a.asked) && l.moved.After(since) && d.port == l.port && !a.pair.mayBeMisordered(l) {
			w.compare("the catch-up at "+a.node.name, a.pair, l, a.leases, d)
		}
	}
}

// judgeEnded judges the leases of a complete answer that are not in use.
func (w *world) judgeEnded(a *answer) {
	p := a.pair
	for address, h := range a.leases {
		switch l := p.find(address, h.client); {
		case l == nil:
			w.convict("unknown lease", "%v gives %v to client %d, who has not had it", a, address, h.client)
		case l.inUse() || !a.node.upToDate.covers(a.asked):
		case !p.anyServer(func(s *server) bool { return !s.hasDelivered(l.expires.Add(lateExpiry)) }):
			w.convictUnless(p.excuseExpiredLease(l), "expired lease", "%v has %v, which ran out %v ago", a, l, ago(l.expires))
		case l.released && l.isRemovedEverywhere():
			w.convictUnless(p.excuseReleasedLease(l), "ended lease", "%v has %v, which was released %v ago, and which no server has", a, l, ago(l.until))
		}
	}
}
